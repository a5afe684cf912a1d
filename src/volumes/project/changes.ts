/** Compares two versions of a project directory, which is a directory of a Compose project that a service mounts. */
import type { ProjectEntry } from '../../model/index.ts';

/** A path at which two versions of a project directory differ. */
export interface FileChange {
  readonly path: string;
  /** What the project may have put there. After an interrupted update, there are several candidates. */
  readonly before: readonly ProjectEntry[];
  /** It is undefined if the project no longer has the path. */
  readonly after: ProjectEntry | undefined;
}

export function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')));
}

/** Returns the paths at which `next` differs from any of `bases`, and the directories above them. Parents come first. */
export function findChanges(
  bases: ReadonlyArray<readonly ProjectEntry[]>,
  next: readonly ProjectEntry[],
): FileChange[] {
  const before = Map.groupBy(bases.flat(), ({ path }) => path);
  const after = new Map(next.map((entry) => [entry.path, entry]));
  const changed = new Set<string>();
  for (const path of [...before.keys(), ...after.keys()]) {
    const equal = before.get(path)?.filter((entry) => isSameEntry(entry, after.get(path)));
    if (equal?.length !== bases.length) changed.add(path);
  }
  // The loop also visits the parents that it adds.
  for (const path of changed) changed.add(parentOf(path));
  return [...changed].sort().map((path) => ({ path, before: before.get(path) ?? [], after: after.get(path) }));
}

function isSameEntry(a: ProjectEntry, b: ProjectEntry | undefined): boolean {
  const hasSameOwner = a.owner?.uid === b?.owner?.uid && a.owner?.gid === b?.owner?.gid;
  return a.kind === b?.kind && a.content === b.content && a.mode === b.mode && hasSameOwner;
}
