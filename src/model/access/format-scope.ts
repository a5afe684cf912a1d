// The dashboard imports this file, so it must import only types.
import type { Grant } from './grant.ts';
import type { TokenScope } from './token-scope.ts';

/** Describes the limits of a token, as in `stack shop, read-only`. */
export function formatScope({ Stack, ReadOnly, Allow = [] }: TokenScope): string {
  const stack = Stack === undefined ? [] : [[`stack ${Stack}`, ...Allow].join(' +')];
  return [...stack, ...(ReadOnly ? ['read-only'] : [])].join(', ');
}

/** Describes grants, as in `viewer, operator of shop +port:443`. A stack has no spaces, so it cannot pass for another part. */
export function formatGrants(grants: readonly Grant[]): string {
  const format = ({ Role, Stack, PreviewsOnly, Allow = [] }: Grant) => {
    const subject = PreviewsOnly ? `the previews of ${Stack}` : Stack;
    return [subject === undefined ? Role : `${Role} of ${subject}`, ...Allow.map(quoteIfNeeded)].join(' +');
  };
  return grants.map(format).join(', ') || 'none';
}

/** The value of a privilege can have any character. */
const quoteIfNeeded = (text: string) => (/^[\w.:/@*-]+$/.test(text) ? text : JSON.stringify(text));
