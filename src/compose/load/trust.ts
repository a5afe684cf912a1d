/**
 * Keeps an untrusted value from the cluster from choosing what the client reads or runs. See docs/design/checkouts.md.
 *
 * The loader substitutes each text both with and without those values. If the results differ, the location of the text gets
 * `changedBy`, which stays with it through short forms and merges. Code that is about to use a text on the client checks that first.
 */
import { formatList, formatShellArgument } from '../../base/index.ts';
import { fail, type Location, type UntrustedValue } from '../diagnostics.ts';
import { entriesOf, itemsOf, type Tree } from './tree.ts';

/**
 * @param changedBy The untrusted values on which a choice depends.
 * @param choice What is being chosen, such as `the profiles`.
 * @throws `compose-rejected` with the names of the authors, unless `changedBy` is empty.
 */
export function requireTrusted(changedBy: readonly UntrustedValue[] | undefined, at: Location, choice: string): void {
  if (changedBy === undefined || changedBy.length === 0) return;
  const authors = [...new Set(changedBy.flatMap((value) => value.authors))];
  const variables = formatList([...new Set(changedBy.map(({ name, origin }) => `${name} ${origin}`))]);
  const removals = changedBy.filter(({ change }) => change === 'removed');
  const isRemoval = removals.length === changedBy.length;
  const action = isRemoval ? 'removed' : removals.length > 0 ? 'changed' : 'supplied';
  const options = authors.map((author) => `--trust ${formatShellArgument(author)}`).join(' ');
  fail(
    at,
    `${formatList(authors)} ${action} the variable ${variables}, which would choose ${choice}; set it in your shell, or accept that ${isRemoval ? 'removal' : 'value'} with "${options}"`,
    'untrusted-value',
  );
}

/** Applies `requireTrusted` to all values in a tree. */
export function requireTrustedTree(tree: Tree | undefined, choice: string): void {
  if (tree === undefined) return;
  requireTrusted(tree.at.changedBy, tree.at, choice);
  for (const child of [...itemsOf(tree), ...entriesOf(tree).values()]) requireTrustedTree(child, choice);
}
