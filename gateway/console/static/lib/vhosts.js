// The virtual hosts of AMQP, and the stores of which they are made. Each is {name, cluster, store, inner_stores}.

import {session} from './state.js';

// The names of durables. internal/amqp defines them, and names_test.go compares these patterns with it.
const QUEUE = /^(%5F)?(.*)#[a-z\d]{10,11}-[a-z\d]+$/s;
const BUFFER = /^(letters:[^#]*|amq\.delayed)$/;

/** A search for this text finds all inner stores, and perhaps others. */
export const INNER_PREFIX = 'amqp-';

export const allHosts = () => session.data?.vhosts ?? [];

/** Without a name, it returns the virtual host that the API chooses: /, or else the first one. */
export const hostNamed = name => allHosts().find(host => host.name === (name || '/')) ?? (name ? undefined : allHosts()[0]);

/** Returns the virtual host to which a store or an endpoint belongs, if any. */
export const hostOf = store => store?.startsWith('amqp') ? allHosts().find(host => host.store === store || host.inner_stores.includes(store)) : undefined;

export const isInner = store => Boolean(hostOf(store)?.inner_stores.includes(store));

/** Reports whether a durable is a dead-letter buffer, or has the delayed messages. */
export const isBuffer = (store, durable) => Boolean(hostOf(store)) && BUFFER.test(durable);

/** Returns the name of a durable for people: that of a queue has no id at its end. */
export const plainName = (store, durable) => hostOf(store) ? durable.replace(QUEUE, (_, mark, name) => mark ? '_' + name : name) : durable;
