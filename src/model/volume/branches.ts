/**
 * The history of a volume is a tree. A restore, an import or a failover starts a new branch, and discards the writes
 * that the previous branch had after the state from which the new one starts. The snapshots of those writes stay, so the
 * newest snapshot before a time need not be one from which the data of that time descends. See docs/design/copies.md.
 */
import type { Timestamp } from '../timestamp.ts';

/** A record keeps this many branches. A time cannot select a state from before the oldest one that is left. */
const MAX_BRANCHES = 32;

/** One state of the data of a volume record. */
export interface SavedState {
  readonly Time: Timestamp;
  /** Backups and the snapshots of version 0.5 have not recorded it. */
  readonly Generation?: number;
}

export interface Branch {
  /** Its first generation. Moves and conversions add further ones, because they discard nothing. */
  readonly Generation: number;
  /** When its data replaced that of the previous branch. */
  readonly At: Timestamp;
  /** The state from which it starts. It is absent for data from elsewhere, such as an import. */
  readonly From?: SavedState;
  /** The upgrade of a database has rewritten all data. That discards no write, but the new version cannot open earlier states. */
  readonly IsUpgrade?: true;
}

export function withBranch(branches: readonly Branch[] | undefined, branch: Branch): Branch[] {
  return [...(branches ?? []), branch].slice(-MAX_BRANCHES);
}

/** Returns the branches that have replaced writes, and not only the format in which they are stored. */
export function discardingBranches({ Branches = [] }: { readonly Branches?: readonly Branch[] | undefined }): Branch[] {
  return Branches.filter(({ IsUpgrade }) => !IsUpgrade);
}

/** Reports whether the data that was live at a time descends from a state, or is that state. */
export function isAncestorAt(branches: readonly Branch[], state: SavedState, time: Timestamp): boolean {
  const branchOfState = indexOfBranch(branches, state);
  if (branchOfState < 0 && branches.length >= MAX_BRANCHES) return false;

  let branch = indexOfBranch(branches, { Time: time });
  let lastTime = time;
  while (branch > branchOfState) {
    const start = branches[branch]?.From;
    if (start === undefined) return false;
    branch = Math.min(indexOfBranch(branches, start), branch - 1);
    lastTime = start.Time;
  }
  return branch === branchOfState && Date.parse(state.Time) <= Date.parse(lastTime);
}

/** Returns the history as a dump sees it. Unlike files, a dump from before an upgrade still loads after it. */
export function throughUpgrades(branches: readonly Branch[]): Branch[] {
  return branches.map((branch) => (branch.IsUpgrade ? { ...branch, From: { Time: branch.At } } : branch));
}

/** Reports whether the data that was live at a time descends from a state, but has been upgraded since. */
export function predatesUpgrade(branches: readonly Branch[], state: SavedState, time: Timestamp): boolean {
  return isAncestorAt(throughUpgrades(branches), state, time) && !isAncestorAt(branches, state, time);
}

/** Reports whether a state is from before the last upgrade, so that only the earlier version can open it. */
export function isBeforeLastUpgrade(branches: readonly Branch[], state: SavedState): boolean {
  return indexOfBranch(branches, state) < branches.findLastIndex(({ IsUpgrade }) => IsUpgrade);
}

/**
 * Returns -1 for the data from before the first branch. The generation takes precedence, because the last snapshot before a
 * restore is only milliseconds older than the next branch, and the two times come from the clocks of different nodes.
 */
function indexOfBranch(branches: readonly Branch[], { Time, Generation }: SavedState): number {
  if (Generation !== undefined) return branches.findLastIndex((branch) => branch.Generation <= Generation);
  return branches.findLastIndex(({ At }) => Date.parse(At) <= Date.parse(Time));
}
