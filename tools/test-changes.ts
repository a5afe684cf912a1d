// Finds the files that have changed, and the suites of the full tier that they can affect.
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
  [/^test\/(smoke|vm)\/|^\.(github|devcontainer|ci)\/|^biome\.json$/, /^$/],
  [/\.test\.ts$|^test\/(tidy|golden)\//, /^unit$/],
  // The end-to-end tests of faults use the simulator's check of linearizability.
  [/^test\/sim\/history\//, /^(unit|sim-.*|chaos|game-day)$/],
  [/^test\/sim\//, /^(unit|sim-.*)$/],
  [/^packaging\/|^CHANGELOG\.md$/, /^(install|daemon|demos)$/],
  // Tests run the commands of the guides and the examples.
  [/^(docs|examples|site)\/|^[^/]+\.md$/, /^(demos|cluster|conformance|daemon|game-day|recipes|services)$/],
  [/^recipes\//, /^(unit|recipes)$/],
  [/^bench\//, /^(unit|daemon|network)$/],
  [/^web\//, /^(unit|dashboard|demos|cluster|ingress|services)$/],
  // Every end-to-end suite runs the whole daemon, but the simulator does not run these packages.
  [/^src\/(cli|lab|migrate)\//, /^(?!sim-)/],
];

/** Returns whether a change to a file can affect a suite. The path is relative to the repository. */
export function canAffect(file: string, suite: string): boolean {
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
 * Returns the files that have changed since the checkout branched off `base`, including uncommitted ones.
 *
 * @throws {Error} If Git does not know `base`.
 */
export function changesOfBranch(base: string, checkout = '.'): string[] {
  const commit = resolveCommit(base, checkout);
  if (commit === undefined) throw new Error(`cannot find the commit "${base}": name another one with --base`);
  return filesDifferingFrom(git(['merge-base', commit, 'HEAD'], checkout).trim(), checkout);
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
