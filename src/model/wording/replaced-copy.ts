// The dashboard needs this rule. The file imports nothing, so that the browser does not load the model's schemas.

interface Copy {
  readonly Time: string;
  readonly Local?: { readonly Reason: string; readonly Generation?: number; readonly IsStandbyCopy?: boolean };
}

interface Branch {
  readonly Generation: number;
  readonly From?: { readonly Time: string };
}

/**
 * Returns the copies with the data that a restore or an import has replaced: the volume in the trash, and the snapshot
 * that was taken first. Either may be absent, and a failover has neither.
 *
 * @param copies The local copies of the volume record that has the branch.
 */
export function replacedCopiesOf<Each extends Copy>({ Generation, From }: Branch, copies: readonly Each[]): Each[] {
  const candidates = copies.filter(({ Local }) => Local?.Generation === Generation - 1 && !Local.IsStandbyCopy);
  const replaced = candidates.findLast(({ Local }) => Local?.Reason === 'replaced');
  // A restore takes snapshots of its whole group, also of the volumes that it leaves alone. A branch that continues
  // from a later state than such a snapshot does not come from that restore.
  const isOfBranch = ({ Time }: Each) => From === undefined || Date.parse(From.Time) < Date.parse(Time);
  const snapshot = candidates.findLast((copy) => copy.Local?.Reason === 'before-restore' && isOfBranch(copy));
  return [replaced, snapshot].filter((copy) => copy !== undefined);
}

/**
 * Chooses the copies that undo one restore. Volumes in the trash cannot be restored together with snapshots, and the
 * trash gets no empty volumes, so this takes the kind that covers more of them.
 */
export function chooseUndoCopies<Entry extends { readonly copy: Copy }>(entries: readonly Entry[]): Entry[] {
  const trashed = entries.filter(({ copy }) => copy.Local?.Reason === 'replaced');
  const snapshots = entries.filter((entry) => !trashed.includes(entry));
  return snapshots.length > trashed.length ? snapshots : trashed;
}
