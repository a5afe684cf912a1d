// Finds the files that have changed, and the tests of the full tier that they can affect.
import { execFileSync, spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** The content of a checkout at one time. */
export interface Snapshot {
  readonly commit: string;
  /** A hash of each file that differs from the commit, by path. */
  readonly uncommitted: Readonly<Record<string, string>>;
}

/** The suites that a file can affect. The first row that matches applies, and any other file can affect all suites. */
const AFFECTED_SUITES: ReadonlyArray<readonly [file: RegExp, suites: RegExp]> = [
  [/^test\/(smoke|vm)\/|^\.(github|devcontainer|ci)\/|^(biome\.json|test\/costs\.txt)$/, /^$/],
  [/\.test\.ts$|^test\/(tidy|golden)\//, /^unit$/],
  // The end-to-end tests of faults use the simulator's check of linearizability.
  [/^test\/sim\/history\//, /^(unit|sim-.*|chaos|game-day)$/],
  [/^test\/sim\//, /^(unit|sim-.*)$/],
  [/^test\/explorer\//, /^unit$/],
  [/^packaging\/|^CHANGELOG\.md$/, /^(unit|install|daemon|demos)$/],
  // Tests run the commands of the guides and the examples.
  [
    /^(docs|examples|site|skills)\/|^[^/]+\.md$/,
    /^(unit|demos|cluster|conformance|daemon|game-day|install|recipes|services)$/,
  ],
  [/^bench\//, /^(unit|daemon|network)$/],
  [/^web\//, /^(unit|dashboard|demos|cluster|ingress|services)$/],
  // Every end-to-end suite runs the whole daemon, but the simulator does not run these packages.
  [/^src\/(cli|lab|migrate)\/|^recipes\//, /^(?!sim-)/],
];

/**
 * Returns whether a change to a file can affect a test. Paths are relative to the repository.
 *
 * @param test The path of a test file, or the name of a suite of the simulator.
 */
export function canAffect(file: string, test: string): boolean {
  const [, e2eSuite] = /^test\/e2e\/([^/]+)\//.exec(test) ?? [];
  const suite = e2eSuite ?? (test.endsWith('.test.ts') ? 'unit' : test);
  if (file === test) return true;
  if (/^test\/e2e\/.*\.test\.ts$/.test(file)) return false;
  if (file.startsWith('test/e2e/')) return file.startsWith(`test/e2e/${suite}/`);
  const [, suites] = AFFECTED_SUITES.find(([pattern]) => pattern.test(file)) ?? [];
  return suites?.test(suite) ?? true;
}

/** Returns the current content of a checkout, or `undefined` if Git cannot read it, as in a source archive. */
export function takeSnapshot(checkout = '.'): Snapshot | undefined {
  const commit = resolveCommit('HEAD', checkout);
  if (commit === undefined) return undefined;
  const hashes = filesDifferingFrom(commit, checkout).map((file) => [file, hashFile(join(checkout, file))]);
  return { commit, uncommitted: Object.fromEntries(hashes) };
}

/** Returns the files that have changed since a snapshot, or `undefined` if its commit no longer exists. */
export function changesSince({ commit, uncommitted }: Snapshot, checkout = '.'): string[] | undefined {
  if (resolveCommit(commit, checkout) === undefined) return undefined;
  const candidates = new Set([...filesDifferingFrom(commit, checkout), ...Object.keys(uncommitted)]);
  return [...candidates].filter((file) => hashFile(join(checkout, file)) !== uncommitted[file]);
}

/**
 * Returns the newest commit of the main branch that the checkout contains. Unlike the commits of a topic branch, it
 * survives a rebase. Without a main branch, this is the current commit, and without Git, it is `undefined`.
 */
export function branchPoint(checkout = '.'): string | undefined {
  const mainBranches = ['main', 'origin/main'].flatMap((name) => resolveCommit(name, checkout) ?? []);
  // With several other commits, Git compares the first with a merge of them, so a stale `main` does no harm.
  const args = ['merge-base', 'HEAD', ...mainBranches];
  const { status, stdout } = spawnSync('git', args, { cwd: checkout, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : resolveCommit('HEAD', checkout);
}

/**
 * Returns the files that have changed since `base`, including uncommitted ones. Without Git, there are none.
 *
 * @param base By default, the commit at which the checkout branched off the main branch.
 * @throws {Error} If Git does not know `base`.
 */
export function changesOfBranch(base?: string, checkout = '.'): string[] {
  const commit = base ?? branchPoint(checkout);
  if (commit === undefined) return [];
  const changes = changesSince({ commit, uncommitted: {} }, checkout);
  if (changes === undefined) throw new Error(`cannot find the commit "${commit}": fetch it, or name another one`);
  return changes;
}

function resolveCommit(name: string, cwd: string): string | undefined {
  const { status, stdout } = spawnSync('git', ['rev-parse', '--verify', `${name}^{commit}`], { cwd, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

function filesDifferingFrom(commit: string, checkout: string): string[] {
  const tracked = git(['diff', '--name-only', '--no-renames', '-z', commit], checkout);
  const untracked = git(['ls-files', '--others', '--exclude-standard', '-z'], checkout);
  return `${tracked}${untracked}`.split('\0').filter(Boolean);
}

function git(args: readonly string[], cwd: string): string {
  return execFileSync('git', args, { cwd, encoding: 'utf8', maxBuffer: Number.POSITIVE_INFINITY });
}

function hashFile(path: string): string {
  return statSync(path, { throwIfNoEntry: false })?.isFile() ? hash('sha256', readFileSync(path)) : 'no file';
}
