/**
 * Earlier versions stored volume moves and restores in tables of their own. The snapshots, logs and backups of version 0.5
 * can still name these tables, and a leader of that version deletes their objects a day after they have finished.
 *
 * The decoders skip everything that names such a table. No operation in progress is lost, because version 0.5 does not reach
 * its feature level while one is stored there.
 */
export function isRetiredTable(table: unknown): boolean {
  return table === 'volumeMove' || table === 'volumeRestore';
}
