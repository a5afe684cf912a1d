// The dashboard imports this file, so it must import nothing.

const MAX_HOST_LENGTH = 253;
const DNS_LABEL = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;

/** Whether a text is a lowercase DNS label. */
export const isDnsLabel = (text: string): boolean => DNS_LABEL.test(text);

/** Whether a text is a lowercase DNS name, optionally with `*` as its first label. IP addresses are not host names. */
export function isRouteHost(text: string): boolean {
  if (text.length > MAX_HOST_LENGTH) return false;
  const labels = text.replace(/^\*\./, '').split('.');
  return labels.every(isDnsLabel) && !/^\d+$/.test(labels.at(-1) ?? '');
}

/** Converts a host name with capitals or accents to the form that a browser sends. Returns `undefined` if it is invalid. */
export function parseRouteHost(text: string): string | undefined {
  if (isRouteHost(text)) return text;
  // A URL would also accept a port, a path, a user or an escape.
  if (text.length > MAX_HOST_LENGTH || !/^(\*\.)?([a-z\d.-]|\P{ASCII})+$/iu.test(text)) return undefined;
  const wildcard = text.startsWith('*.') ? '*.' : '';
  const hostname = URL.parse(`http://${text.slice(wildcard.length)}`)?.hostname;
  if (hostname === undefined || hostname.includes('*')) return undefined;
  return isRouteHost(wildcard + hostname) ? wildcard + hostname : undefined;
}
