/** Reduces the context of a build to digests that are the same in every checkout of a commit. See docs/design/checkouts.md. */
import { dirname, join } from 'node:path';
import { PathPatterns } from '../../../../images/tar/index.ts';
import type { Repository } from '../checkout/repository.ts';
import { gitOutput, hasRepository, runGit } from '../git.ts';
import { type ContextKeys, decode, listEntries, type PathFilter, type Selection, selectFiles } from './context.ts';
import type { ContextReader, Entry } from './context-reader.ts';

const GIT_DIRECTORY = '.git';
/** These limits keep the record small. Further ignored paths count as tracked files do. */
const MAX_IGNORED_PATHS = 100;
const IGNORED_DIGEST_CHARACTERS = 24;

export interface ContextSummary {
  /** Covers the names, kinds, modes and contents of the files, except for the Dockerfile and those in `ignored`. */
  readonly digest: string;
  /** A digest for each of the topmost paths that Git ignores. */
  readonly ignored: ReadonlyMap<string, string>;
  /** The topmost paths that Git does not track. It is empty without a repository. */
  readonly untracked: readonly string[];
}

/**
 * Reads the files of a context. It fails if one is unreadable.
 *
 * @param sources The result of `contextSources`. Untracked files count only if they are at these paths.
 */
export async function summarizeContext(
  build: ContextKeys,
  reader: ContextReader,
  repository?: Repository,
  sources?: readonly string[],
): Promise<ContextSummary> {
  const selection = await selectFiles(build);
  const { root, dockerfile } = selection;
  const isRead = readFilter(selection, sources);
  const isWorkingTree = repository !== undefined && (await hasRepository(root));
  const counts = (path: string) =>
    !(isWorkingTree && path === GIT_DIRECTORY) &&
    (repository === undefined || repository.tracks(join(root, path)) || isRead(path));
  const listed = listEntries(selection, repository, counts);
  if (sources?.some((source) => followsLink(source, listed))) return summarizeContext(build, reader, repository);

  const entries = listed.filter(({ name, stats }) => name !== dockerfile && !stats.isSocket());
  const untracked = repository === undefined ? [] : entries.filter(({ isTracked }) => !isTracked);
  const groups = await groupIgnored(root, untracked, repository);
  const ignored = new Map<string, string>();
  for (const [path, group] of groups)
    ignored.set(path, (await reader.digest(group)).slice(0, IGNORED_DIGEST_CHARACTERS));
  const grouped = new Set(groups.flatMap(([, group]) => group));
  const version = isWorkingTree && isRead(GIT_DIRECTORY) ? await describeHead(root) : '';
  const untrackedPaths = new Set(untracked.map(pathOf));
  return {
    digest: await reader.digest(
      entries.filter((entry) => !grouped.has(entry)),
      version,
    ),
    ignored,
    untracked: [...untrackedPaths].filter((path) => !untrackedPaths.has(dirname(path))),
  };
}

/** Returns a test for whether a build may read a path or something below it. The path need not exist. */
export function readFilter({ rules }: Selection, sources: readonly string[] | undefined): PathFilter {
  const excluded = PathPatterns.ofIgnoreFile(rules);
  const included = sources && patternsOf(sources);
  return (path) => !excluded.matchesTree(path) && (included?.mayMatchBelow(path) ?? true);
}

/** A builder follows the links in the path of a source, but not those inside a directory that it copies. */
function followsLink(source: string, entries: readonly Entry[]): boolean {
  const pattern = patternsOf([source]);
  const links = entries.filter(({ stats }) => stats.isSymbolicLink()).map(pathOf);
  return links.some((link) => pattern.mayMatchBelow(link) && !pattern.matches(dirname(link)));
}

/** Groups the ignored entries by their topmost path. An untracked directory counts as ignored if all of its files are. */
async function groupIgnored(root: string, untracked: readonly Entry[], repository: Repository | undefined) {
  const files = untracked.filter(({ stats }) => !stats.isDirectory()).map(pathOf);
  const ignoredFiles = await repository?.ignored(files.map((path) => join(root, path)));
  const unignored = new Set(files.filter((path) => !ignoredFiles?.has(join(root, path))));
  // The loop also visits the parents that it adds.
  for (const path of unignored) unignored.add(dirname(path));
  const entries = untracked.filter((entry) => !unignored.has(pathOf(entry)));
  const paths = new Set(entries.map(pathOf));
  const topOf = (path: string): string => (paths.has(dirname(path)) ? topOf(dirname(path)) : path);
  const groups = [...Map.groupBy(entries, (entry) => topOf(pathOf(entry)))];
  return groups.sort(([a], [b]) => a.split('/').length - b.split('/').length).slice(0, MAX_IGNORED_PATHS);
}

/** The files in `.git` differ in every clone. What a build takes from them is the commit and its tags, which are empty before the first commit. */
async function describeHead(root: string): Promise<string> {
  const hasCommit = (await runGit(root, 'rev-parse', ['--verify', '--quiet', 'HEAD'])).code === 0;
  if (!hasCommit) return '';
  const line = await gitOutput(root, 'log', ['-1', '--format=%H, %D', 'HEAD', '--']);
  const [commit, ...names] = line.trim().split(', ');
  return [commit, ...names.filter((name) => name.startsWith('tag: ')).sort()].join();
}

const pathOf = ({ name }: Entry) => decode(name);
/** The slashes keep a leading `!` and spaces from having a meaning. */
const patternsOf = (sources: readonly string[]) => new PathPatterns(sources.map((source) => `/${source}/`));
