/** Compares the history of a checkout with that of the running release. See docs/design/checkouts.md. */
import { type CheckoutRepository, COMMIT_ID } from '../../../../model/index.ts';
import { gitOutput, readRemotes, runGit } from '../git.ts';

/** A shorter subject, such as "Fix", says nothing about which commit it is. */
const MIN_SUBJECT_CHARACTERS = 10;

/** The record of a checkout has at most this many roots, and as many remotes. */
const MAX_IDENTIFIERS = 20;

/**
 * Whether the commit that is checked out has the changes of another one. That is unknown if the clone lacks the other
 * commit or the history between the two, or if only a commit message says so.
 */
export type Inclusion = 'included' | 'left-out' | 'unknown';

export async function findInclusion(root: string, commit: string): Promise<Inclusion> {
  if (!(await hasCommit(root, commit))) return 'unknown';
  const found = await runGit(root, 'merge-base', ['HEAD', commit]);
  if (found.code !== 0) return (await isShallow(root)) ? 'unknown' : 'left-out';
  const base = found.stdout.trim();
  return base === commit ? 'included' : await findSquashed(root, base, commit);
}

/** A squash merge or a rebase gives the changes new commits. Each file that has changed then has its content in one of those. */
async function findSquashed(root: string, base: string, commit: string): Promise<Inclusion> {
  const format = ['-r', '-z', '--raw', '--no-abbrev', '--no-renames'];
  const changed = blobsOf(await gitOutput(root, 'diff-tree', [...format, base, commit, '--']));
  const later = blobsOf(await gitOutput(root, 'log', [...format, '--format=', `${base}..HEAD`, '--']));
  if (changed.isSubsetOf(later)) return 'included';
  // If both sides have changed one file, only the message of the merge still names the commits that it contains.
  // That proves nothing, because two people can write the same subject, such as "Update compose.yaml".
  const subjects = (await gitOutput(root, 'log', ['--no-merges', '--format=%s', `${base}..${commit}`, '--'])).split(
    '\n',
  );
  const messages = await gitOutput(root, 'log', ['--format=%B', `${base}..HEAD`, '--']);
  const pathsOf = (blobs: ReadonlySet<string>) => new Set(Array.from(blobs, (blob) => blob.slice(blob.indexOf(' '))));
  const isNamed = (subject: string) => subject.length >= MIN_SUBJECT_CHARACTERS && messages.includes(subject);
  const mayBeMerged = pathsOf(changed).isSubsetOf(pathsOf(later)) && subjects.filter(Boolean).every(isNamed);
  return mayBeMerged ? 'unknown' : 'left-out';
}

/** Returns the new content and the path of each entry in Git's raw output. */
function blobsOf(output: string): Set<string> {
  const entries = output.matchAll(/:\d+ \d+ \w+ (\w+) \w+\0([^\0]*)\0/g);
  return new Set(Array.from(entries, ([, blob, path]) => `${blob} ${path}`));
}

/**
 * Identifies the repository of a checkout. Unless Git shows that the deployed one is another, the result has what either
 * of them knows. A shallow clone then forgets nothing, and admission finds an identifier that both have.
 *
 * @param running The commit of the running release.
 */
export async function identifyRepository(
  root: string,
  { Roots: earlierRoots = [], Remotes: earlierRemotes = [] }: CheckoutRepository,
  running: string | undefined,
): Promise<{ readonly Roots: string[]; readonly Remotes: string[] }> {
  const Remotes = (await readRemotes(root)).flatMap((url) => remoteName(url) ?? []);
  const hasRunning = running !== undefined && (await hasCommit(root, running));
  // Finding the roots reads the whole history.
  const skipsRoots = (hasRunning && earlierRoots.length > 0) || (await isShallow(root));
  const listing = skipsRoots ? '' : await gitOutput(root, 'log', ['--max-parents=0', '--format=%H', 'HEAD', '--']);
  const Roots = listing.split('\n').filter(Boolean);

  const pairs = [
    [Roots, earlierRoots],
    [Remotes, earlierRemotes],
  ] as const;
  const comparable = pairs.filter(([own, earlier]) => own.length > 0 && earlier.length > 0);
  const hasMatch = comparable.some(([own, earlier]) => own.some((each) => earlier.includes(each)));
  const isOther = !hasRunning && comparable.length > 0 && !hasMatch;
  const merge = (own: readonly string[], earlier: readonly string[]) =>
    [...new Set(isOther ? own : [...own, ...earlier])].slice(0, MAX_IDENTIFIERS).sort();
  return { Roots: merge(Roots, earlierRoots), Remotes: merge(Remotes, earlierRemotes) };
}

/** Returns the same name for the HTTPS and the SSH address of a repository. A local path names none. */
export function remoteName(url: string): string | undefined {
  // Git reads HOST:PATH as SSH, unless the host is a drive letter.
  const full = url.includes('://') ? url : url.replace(/^([^/:]{2,}):\/?/, 'ssh://$1/');
  const parsed = URL.parse(full);
  if (!parsed?.hostname) return undefined;
  return `${parsed.hostname}${parsed.pathname.replace(/(\.git)?\/*$/, '')}`.toLowerCase();
}

async function hasCommit(root: string, commit: string): Promise<boolean> {
  if (!COMMIT_ID.test(commit)) return false;
  return (await runGit(root, 'rev-parse', ['--verify', '--quiet', `${commit}^{commit}`])).code === 0;
}

async function isShallow(root: string): Promise<boolean> {
  return (await gitOutput(root, 'rev-parse', ['--is-shallow-repository'])).trim() === 'true';
}
