// Icons are decoration: the text beside them has the meaning.

import {h} from '../lib/dom.js';

const ring = (x, y, r) => `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;

// Paths on a grid of 20 by 20.
const PATHS = {
  overview: 'M3 3h5.5v7.5H3zM11.5 3H17v4h-5.5zM11.5 10H17v7h-5.5zM3 13.5h5.5V17H3z',
  charts: 'M3 3v14h14M6 13l3.5-4.5 3 2.5L17 5.5',
  clusters: `${ring(10, 4.5, 2.2)}${ring(4.5, 15, 2.2)}${ring(15.5, 15, 2.2)}M9 6.5l-3.5 6.5M11 6.5l3.5 6.5M6.7 15h6.6`,
  links: 'M3 6.5h13.5M13.5 3.5l3 3-3 3M17 13.5H3.5M6.5 10.5l-3 3 3 3',
  queues: 'M2.5 6h15v8h-15zM9.5 6v8M13.5 6v8',
  endpoints: 'M11 3.5h5.5v13H11M2.5 10h10M9.5 7l3 3-3 3',
  stores: 'M3.5 5a6.5 2.3 0 1 0 13 0a6.5 2.3 0 1 0-13 0v10a6.5 2.3 0 0 0 13 0V5M3.5 10a6.5 2.3 0 0 0 13 0',
  durables: 'M2.5 5h9M2.5 10h9M2.5 15h9M14 7l3.5 3-3.5 3',
  messages: 'M2.5 4.5h15v11h-15zM2.5 5l7.5 5.5L17.5 5',
  letters: 'M10 15.5H2.5v-11h15V10M2.5 5l7.5 5.5L17.5 5M13.5 13l4 4M17.5 13l-4 4',
  clients: 'M3 4h14v9.5H3zM7 17h6M10 13.5V17',
  groups: `${ring(7.5, 6.5, 2.8)}M2.5 16.5a5 4.5 0 0 1 10 0M13 4a2.8 2.8 0 0 1 0 5.2M15 12.5a5 4.5 0 0 1 2.5 4`,
  exchange: `${ring(7.5, 10, 2)}M2 10h3.5M9.5 10H18M9 8.6l4-4.1h5M9 11.4l4 4.1h5`,
  events: `${ring(10, 10, 7.2)}M10 6v4.3l2.8 1.7`,
  levels: `M3 6h7M14 6h3M3 14h3M10 14h7${ring(12, 6, 2)}${ring(8, 14, 2)}`,
  realm: 'M4.5 2.5h7l4 4v11h-11zM11.5 2.5v4h4M7.5 10.5h5M7.5 13.8h5',
  history: 'M3 10a7 7 0 1 0 2.2-5.1L3 7M3 3.5V7h3.5M10 6.5v3.8l2.5 1.5',
  menu: 'M3 5h14M3 10h14M3 15h14',
  close: 'M5 5l10 10M15 5L5 15',
  lock: 'M4.5 9h11v8h-11zM7 9V6a3 3 0 0 1 6 0v3',
  good: `${ring(10, 10, 7.5)}M6.7 10.3l2.3 2.3 4.3-4.8`,
  warning: 'M10 3l8 13.5H2zM10 8.3v3.4M10 14v.1',
  bad: `${ring(10, 10, 7.5)}M10 6v4.7M10 13.7v.1`,
  info: `${ring(10, 10, 7.5)}M10 9.3V14M10 6.3v.1`,
  system: 'M3 4h14v9.5H3zM7 17h6M10 13.5V17',
  light: `${ring(10, 10, 3.2)}M10 2v1.7M10 16.3V18M2 10h1.7M16.3 10H18M4.3 4.3l1.2 1.2M14.5 14.5l1.2 1.2M4.3 15.7l1.2-1.2M14.5 5.5l1.2-1.2`,
  dark: 'M16.8 11.8A7.2 7.2 0 1 1 8.2 3.2a6.2 6.2 0 0 0 8.6 8.6z',
};

export const icon = name => h('svg.icon', {viewBox: '0 0 20 20', 'aria-hidden': 'true'}, h('path', {d: PATHS[name]}));
