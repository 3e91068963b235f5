/** Client of the HTTP data API of Perdure, a replicated message store. Begin with Client. */

export { Client, type Transacted, type Transaction } from "./client.js";
export type { BatchHandler, BatchOptions, ConsumeOptions, Handler } from "./consume.js";
export type { Action, ChangeOptions, CreateOptions, Delivery, Durable, ReceiveOptions, SettleOptions } from "./durable.js";
export { NotDoneError, OutcomeUnknownError, PerdureError } from "./errors.js";
export { Limit } from "./limit.js";
export type { Change, Entry, KeyValueMap, PutOptions, WatchOptions } from "./map.js";
export type { Field, Fields, Message, Received, Sendable } from "./message.js";
export type { Published, PublishOptions } from "./publish.js";
export type { Rules } from "./rules.js";
export type { Abortable, Bounded, ClientOptions } from "./transport.js";
