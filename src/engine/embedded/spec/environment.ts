/** Docker's default PATH for images that do not set one. */
const DEFAULT_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/**
 * Merges Docker's defaults with the image's and the container's environment. Later lists take precedence, and an entry
 * without `=` unsets the variable. Variables are ordered by first occurrence.
 */
export function mergeEnvironment(
  defaults: { readonly hostname: string; readonly tty: boolean; readonly home: string },
  ...lists: ReadonlyArray<readonly string[]>
): string[] {
  const merged = new Map<string, string>([
    ['PATH', DEFAULT_PATH],
    ['HOSTNAME', defaults.hostname],
  ]);
  if (defaults.tty) merged.set('TERM', 'xterm');
  for (const entry of lists.flat()) {
    const separator = entry.indexOf('=');
    if (separator < 0) merged.delete(entry);
    else merged.set(entry.slice(0, separator), entry.slice(separator + 1));
  }
  if (!merged.has('HOME')) merged.set('HOME', defaults.home);
  return [...merged].map(([name, value]) => `${name}=${value}`);
}

/** Returns `Config.Env` for `docker inspect`: the image's variables, the container's overrides and a default PATH. */
export function inspectEnvironment(image: readonly string[], container: readonly string[]): string[] {
  const merged = new Map<string, string>();
  for (const entry of [...image, ...container]) {
    const separator = entry.indexOf('=');
    merged.set(separator < 0 ? entry : entry.slice(0, separator), entry);
  }
  if (!merged.has('PATH')) merged.set('PATH', `PATH=${DEFAULT_PATH}`);
  return [...merged.values()];
}
