// The dashboard's first page needs these words. This file imports nothing, so that the browser does not load the model's schemas.

/** Reports whether the name of a volume record is a host path. The name of a volume has no slash. */
export const isHostPath = (name: string): boolean => name.startsWith('/');

/** Returns a phrase such as `volume data` or `volumes data, logs`. */
export function describeVolumes(names: readonly string[]): string {
  const noun = names.length > 0 && names.every(isHostPath) ? 'host path' : 'volume';
  return `${noun}${names.length === 1 ? '' : 's'} ${names.join(', ')}`;
}

interface LocalCopy {
  readonly Local?: { readonly Reason: string; readonly IsStandbyCopy?: boolean };
}

/** The whole volumes in the trash, by their `SnapshotReason`. */
const SET_ASIDE_VOLUMES = new Map([
  ['removed', 'a removed volume'],
  ['replaced', 'replaced data'],
  ['superseded', 'the data that a failover or a move left'],
]);

/**
 * Reports whether a copy is the last state of a volume that a node has moved to its trash. Its time is that of this
 * step, and its data can be much older.
 */
export const isSetAside = ({ Local }: LocalCopy): boolean => SET_ASIDE_VOLUMES.has(Local?.Reason ?? '');

/** Returns a phrase such as `a removed volume` for a local copy. */
export function describeCopyOrigin({ Local }: LocalCopy): string {
  if (Local?.IsStandbyCopy) return 'the copy of a standby';
  return SET_ASIDE_VOLUMES.get(Local?.Reason ?? '') ?? 'a snapshot';
}

/** What users call an operation with each source. */
export const OPERATION_NOUNS = {
  node: 'move',
  standby: 'failover',
  snapshot: 'restore',
  'local-snapshot': 'restore',
  dump: 'restore',
  upload: 'import',
  conversion: 'storage change',
  upgrade: 'upgrade',
} as const;

/** The key under which a `VariableTemplate` has the text that the user wrote. */
export const TEMPLATE_TEXT = '';

/** A node kills an exclusive task once the cluster has not confirmed the node for this long. It outlasts an election. */
export const TASK_LEASE_MS = 20_000;
