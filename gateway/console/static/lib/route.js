// The address of a page is the fragment of the URL, such as #/durable?store=orders&name=billing. Names are parameters,
// because they may contain any character.

/** Returns the address of a page. It omits empty parameters. */
export function href(page, parameters = {}) {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value != null && value !== '')).toString();
  return `#/${page}${query && '?' + query}`;
}

/** Returns the page and the parameters that the browser shows. */
export function currentRoute() {
  const [, page, query] = /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash);
  return {page: page || 'overview', parameters: Object.fromEntries(new URLSearchParams(query))};
}

export function go(page, parameters) {
  location.hash = href(page, parameters);
}

/** Records parameters in the address, so that a reload or a link shows the same. The page stays open. */
export function remember(changes) {
  const {page, parameters} = currentRoute();
  history.replaceState(null, '', href(page, {...parameters, ...changes}));
}
