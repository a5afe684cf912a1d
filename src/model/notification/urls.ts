import type { DestinationFormat } from './destination.ts';

/** Returns the URL of a webhook, or undefined unless it is a valid HTTP or HTTPS URL. */
export function parseWebhookUrl(text: string): URL | undefined {
  // The parser would silently drop tabs and line breaks, and so accept a file that has two URLs.
  const url = /\s/.test(text) ? null : URL.parse(text);
  return url?.protocol === 'https:' || url?.protocol === 'http:' ? url : undefined;
}

/** Returns enough of a URL to recognize its server. Without a path or a query, the host name itself may be the secret. */
export function maskUrl({ protocol, host, pathname, search }: URL): string {
  const hasPath = pathname !== '/' || search !== '';
  return hasPath ? `${protocol}//${host}/***` : `${protocol}//${host.replace(/^[^.]*/, '***')}`;
}

/** Returns the format that a well-known server expects, and `json` for all others. */
export function defaultFormat({ hostname }: URL): DestinationFormat {
  if (hostname === 'hooks.slack.com') return 'slack';
  if (/(^|\.)discord(app)?\.com$/.test(hostname)) return 'discord';
  if (hostname === 'hc-ping.com') return 'heartbeat';
  return hostname.startsWith('ntfy.') ? 'ntfy' : 'json';
}
