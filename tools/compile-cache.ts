import { join } from 'node:path';

/**
 * Makes the processes that start from now on keep their compiled code for later runs, unless they already have a cache.
 * A test worker then loads the sources in half the time, because Node.js does not strip their types again.
 */
export function shareCompileCache(): void {
  process.env.NODE_COMPILE_CACHE ??= join(import.meta.dirname, '../node_modules/.cache/ruche-tests');
}
