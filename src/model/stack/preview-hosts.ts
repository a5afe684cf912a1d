/** The host names of previews. The client chooses them, and the manager checks them. See docs/design/previews.md. */

const WILDCARD = '*.';

const withoutWildcard = (host: string) => (host.startsWith(WILDCARD) ? host.slice(WILDCARD.length) : host);
const isInDomain = (host: string, domain: string) => host === domain || host.endsWith(`.${domain}`);

/** Returns the host name that a preview without a domain serves in place of its stack's. A wildcard stays in front. */
export function hostInPreview(preview: string, host: string): string {
  return host.startsWith(WILDCARD) ? `*.${preview}.${withoutWildcard(host)}` : `${preview}.${host}`;
}

/**
 * Returns the host name that a preview with a domain serves in place of its stack's. `PREVIEW.DOMAIN` replaces the suffix
 * that the project's host names have in common, so `shop.test` and `api.shop.test` become `PREVIEW.DOMAIN` and
 * `api.PREVIEW.DOMAIN`. A name without that suffix is kept in full, in front of `PREVIEW.DOMAIN`.
 *
 * @param suffix The result of `commonDomain`.
 */
export function hostInPreviewDomain(preview: string, host: string, domain: string, suffix: string): string {
  const prefix = isInDomain(host, suffix) ? host.slice(0, -suffix.length) : `${host}.`;
  return `${prefix}${preview}.${domain}`;
}

/** Returns the longest domain that contains all host names, or an empty string if there is none. */
export function commonDomain(hosts: readonly string[]): string {
  const labels = withoutWildcard(hosts[0] ?? '').split('.');
  const candidates = labels.map((_label, index) => labels.slice(index).join('.'));
  return candidates.find((domain) => hosts.every((host) => isInDomain(host, domain))) ?? '';
}

/** Reports whether a host name has the form that keeps a preview apart from the others. */
export function isHostOfPreview(preview: string, host: string, domain: string | undefined): boolean {
  if (domain !== undefined) return isInDomain(host, `${preview}.${domain}`);
  return withoutWildcard(host).startsWith(`${preview}.`);
}

/**
 * Reports whether a preview can serve a host name without a stored privilege. With a domain, it has all names in its part
 * of that domain. Otherwise it has `PREVIEW.HOST`, where `HOST` is a name of its stack or lies below one.
 *
 * @param parentHosts The host names of the routes that the preview's stack has now.
 */
export function isDefaultHostOfPreview(
  preview: string,
  host: string,
  domain: string | undefined,
  parentHosts: ReadonlySet<string>,
): boolean {
  if (!isHostOfPreview(preview, host, domain)) return false;
  if (domain !== undefined) return true;
  const [, ...labels] = withoutWildcard(host).split('.');
  const ancestors = labels.map((_label, index) => labels.slice(index).join('.'));
  return ancestors.some((name) => parentHosts.has(name) || parentHosts.has(WILDCARD + name));
}
