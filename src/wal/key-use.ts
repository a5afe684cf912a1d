import { type Disk, openListed } from './disk.ts';
import { keyId } from './encryption.ts';
import { decodeFileHeader, FILE_HEADER_BYTES } from './frame.ts';
import { segmentSequence } from './segment.ts';
import { snapshotIndex } from './snapshot.ts';

/** Whether a file of the log is sealed with another key than this one, or might be after a crash. Reads the head of each. */
export async function olderKeyIsNeeded(disk: Disk, dataKey: Uint8Array): Promise<boolean> {
  const id = keyId(dataKey);
  for (const name of await disk.list()) {
    if (!holdsEntries(name)) continue;
    const file = await openListed(disk, name);
    if (file === undefined) continue;
    try {
      const head = await file.read(0, FILE_HEADER_BYTES);
      const header = decodeFileHeader('RUCHELOG', head) ?? decodeFileHeader('RUCHESNP', head);
      if (header === undefined || !Buffer.from(header.keyId).equals(id)) return true;
    } finally {
      await file.close();
    }
  }
  // A removal that is not durable yet is undone by a crash, and the next start reads what is there again.
  await disk.syncDirectory('removed-names');
  return false;
}

/** Whether a file of this name in a log's directory is a segment or a snapshot. */
export function holdsEntries(name: string): boolean {
  return segmentSequence(name) !== undefined || snapshotIndex(name) !== undefined;
}
