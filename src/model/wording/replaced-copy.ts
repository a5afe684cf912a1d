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
 * Returns the copy with the data that a restore or an import has replaced, or `undefined` if the branch is a failover.
 *
 * @param copies The local copies of the volume record that has the branch.
 */
export function replacedCopyOf<Each extends Copy>(
  { Generation, From }: Branch,
  copies: readonly Each[],
): Each | undefined {
  const candidates = copies.filter(({ Local }) => Local?.Generation === Generation - 1 && !Local.IsStandbyCopy);
  const replaced = candidates.findLast(({ Local }) => Local?.Reason === 'replaced');
  // A restore takes snapshots of its whole group, also of the volumes that it leaves alone. A branch that continues
  // from a later state than such a snapshot does not come from that restore.
  const isOfBranch = ({ Time }: Each) => From === undefined || Date.parse(From.Time) < Date.parse(Time);
  return replaced ?? candidates.findLast((copy) => copy.Local?.Reason === 'before-restore' && isOfBranch(copy));
}
