// The dashboard imports this file, so it must import only types.
import type { TokenScope } from './token-scope.ts';

/** Describes the limits of a token, as in `stack shop, read-only`. */
export function formatScope({ Stack, ReadOnly, Allow = [] }: TokenScope): string {
  const stack = Stack === undefined ? [] : [[`stack ${Stack}`, ...Allow].join(' +')];
  return [...stack, ...(ReadOnly ? ['read-only'] : [])].join(', ');
}
