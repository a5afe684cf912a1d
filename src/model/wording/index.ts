// The dashboard's first page needs these words. This file imports nothing, so that the browser does not load the model's schemas.

/** Reports whether the name of a volume record is a host path. The name of a volume has no slash. */
export const isHostPath = (name: string): boolean => name.startsWith('/');

/** Returns a phrase such as `volume data` or `volumes data, logs`. */
export function describeVolumes(names: readonly string[]): string {
  const noun = names.length > 0 && names.every(isHostPath) ? 'host path' : 'volume';
  return `${noun}${names.length === 1 ? '' : 's'} ${names.join(', ')}`;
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
} as const;

/** The key under which a `VariableTemplate` has the text that the user wrote. */
export const TEMPLATE_TEXT = '';
