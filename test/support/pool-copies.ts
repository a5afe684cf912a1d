import { expect } from 'vitest';
import { systemEnvironment } from '../../src/daemon/system.ts';
import { openNodeCopies } from '../../src/volumes/copies/open.ts';
import type { HostEngines } from '../../src/volumes/host/directories.ts';
import { VolumeMarks, type VolumePool } from '../../src/volumes/index.ts';

/** Applies the rules for deletions to a pool that has no engine, and therefore no volumes. Returns its empty marks. */
export function keepWithoutEngine(pool: VolumePool): VolumeMarks {
  const unused = () => expect.unreachable();
  const marks = new VolumeMarks({ read: async () => undefined, write: unused, remove: unused, fingerprint: unused });
  const log = { info: () => undefined, warn: () => undefined };
  openNodeCopies({ pool } as HostEngines, marks, [], { ...systemEnvironment(), log });
  return marks;
}
