/** Compares the history of a checkout with that of the running release. See docs/design/checkouts.md. */
import { type CheckoutRepository, COMMIT_ID } from '../../../../model/index.ts';
import { gitOutput, readRemotes, runGit } from '../git.ts';

/** A shorter subject, such as "Fix", says nothing about which commit it is. */
const MIN_SUBJECT_CHARACTERS = 10;

/** The number of branches with the running commit that are compared, newest first. */
const MAX_BRANCHES = 5;

/** The record of a checkout has at most this many roots, and as many remotes. */
const MAX_IDENTIFIERS = 20;

/**
 * Whether the commit that is checked out has the changes of another one. That is unknown if the clone lacks the other
 * commit or the history between the two, or if only similar edits or a commit message say so.
 */
export type Inclusion = 'included' | 'left-out' | 'unknown';

export async function findInclusion(root: string, commit: string): Promise<Inclusion> {
  if (!(await hasCommit(root, commit))) return 'unknown';
  const found = await runGit(root, 'merge-base', ['HEAD', commit]);
  if (found.code !== 0) return (await isShallow(root)) ? 'unknown' : 'left-out';
  const base = found.stdout.trim();
  if (base === commit) return 'included';
  const inclusion = await findSquashed(root, base, commit);
  return inclusion === 'left-out' ? await findSquashedBranch(root, commit) : inclusion;
}

/** A branch often gets more commits between its deployment and its merge, and those may rewrite the deployed lines. */
async function findSquashedBranch(root: string, commit: string): Promise<Inclusion> {
  const descendants = ['--branches', '--remotes', '--ancestry-path', `^${commit}`];
  const options = ['--simplify-by-decoration', `--max-count=${MAX_BRANCHES}`, '--format=%H'];
  const tips = await gitOutput(root, 'log', [...options, ...descendants, '--']);
  for (const tip of tips.split('\n').filter(Boolean)) {
    const base = (await gitOutput(root, 'merge-base', ['HEAD', tip])).trim();
    const inclusion = await findSquashed(root, base, tip);
    if (inclusion !== 'left-out') return inclusion;
  }
  return 'left-out';
}

/** A squash merge or a rebase gives the changes new commits. Each file that has changed then has its content in one of those. */
async function findSquashed(root: string, base: string, commit: string): Promise<Inclusion> {
  const format = ['-r', '-z', '--raw', '--no-abbrev', '--no-renames'];
  const changed = blobsOf(await gitOutput(root, 'diff-tree', [...format, base, commit, '--']));
  const later = blobsOf(await gitOutput(root, 'log', [...format, '--format=', `${base}..HEAD`, '--']));
  if (changed.isSubsetOf(later)) return 'included';
  const pathsOf = (blobs: ReadonlySet<string>) =>
    new Set(Array.from(blobs, (blob) => blob.slice(blob.indexOf(' ') + 1)));
  if (!pathsOf(changed).isSubsetOf(pathsOf(later))) return 'left-out';
  // If both sides have changed one file, the merge still makes the same edits, or its message names the commits.
  // Neither is a proof: two people can add the same line in different places, or write the same subject.
  const isMerged =
    (await hasSameEdits(root, base, commit, pathsOf(changed.difference(later)))) || (await isNamed(root, base, commit));
  return isMerged ? 'unknown' : 'left-out';
}

async function hasSameEdits(root: string, base: string, commit: string, paths: ReadonlySet<string>): Promise<boolean> {
  const format = ['-r', '--patch', '--unified=0', '--text', '--no-renames', '--no-textconv', '--no-ext-diff'];
  const literals = Array.from(paths, (path) => `:(literal)${path}`);
  const own = editsOf(await gitOutput(root, 'diff-tree', [...format, base, commit, '--', ...literals]));
  const later = editsOf(await gitOutput(root, 'log', [...format, '--format=', `${base}..HEAD`, '--', ...literals]));
  return own.isSubsetOf(later);
}

/** Returns each hunk of a patch with its file, but without its line numbers. */
function editsOf(patch: string): Set<string> {
  const edits = patch.split(/^diff --git /m).flatMap((file) => {
    const [name] = file.split('\n', 1);
    const [, ...hunks] = file.split(/^@@ .*$/m);
    return hunks.map((hunk) => `${name}${hunk.trimEnd()}`);
  });
  return new Set(edits);
}

async function isNamed(root: string, base: string, commit: string): Promise<boolean> {
  const subjects = (await gitOutput(root, 'log', ['--no-merges', '--format=%s', `${base}..${commit}`, '--'])).split(
    '\n',
  );
  const messages = await gitOutput(root, 'log', ['--format=%B', `${base}..HEAD`, '--']);
  const isInMessages = (subject: string) => subject.length >= MIN_SUBJECT_CHARACTERS && messages.includes(subject);
  return subjects.filter(Boolean).every(isInMessages);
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
