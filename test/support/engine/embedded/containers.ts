import { type ContainerRecord, RECORD_VERSION } from '../../../../src/engine/embedded/containers/record.ts';
import type { ContainerId } from '../../../../src/model/index.ts';

/** Returns a test record for a container that was created from an image without layers. */
export function recordForTest(overrides: Partial<ContainerRecord> = {}): ContainerRecord {
  const id = overrides.id ?? ('c'.repeat(64) as ContainerId);
  return {
    version: RECORD_VERSION,
    id,
    name: `name-${id.slice(0, 4)}`,
    createdAt: '2026-01-01T00:00:00Z',
    image: { id: `sha256:${'a'.repeat(64)}`, reference: 'busybox', layers: [], config: {} },
    create: { Image: 'busybox' },
    args: ['true'],
    env: [],
    hostname: 'c',
    user: { uid: 0, gid: 0, additionalGids: [], home: '/root' },
    stopSignal: 'SIGTERM',
    mounts: [],
    log: { driver: 'none', maxSizeBytes: 1, maxFiles: 1 },
    state: { kind: 'created' },
    ...overrides,
  };
}
