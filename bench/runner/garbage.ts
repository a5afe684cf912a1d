import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
/** This is the only way to reach the garbage collector without a command-line flag. */
const collect: () => void = runInNewContext('gc');

/** Forces a garbage collection, so that the next measurement does not pay for earlier allocations. */
export function collectGarbage(): void {
  collect();
}
