import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { ContainerInspect } from '../../engine/index.ts';
import { type ContainerId, SERVICE_NAME_LABEL, STACK_LABEL } from '../../model/index.ts';
import type { TrashedVolume } from '../../volumes/host/marks.ts';
import { previewFiles } from './preview-files.ts';

const PREVIEW = 'shop--preview-a';
const { signal } = new AbortController();
const NO_COPIES = { deletePreviewVolume: async () => expect.unreachable('there is no volume'), trashedVolumes: [] };
const MIB = 1024 ** 2;

test('deletes only the containers whose service and stack label both belong to the preview', async () => {
  const labelsById = {
    preview: { [SERVICE_NAME_LABEL]: `${PREVIEW}_web`, [STACK_LABEL]: PREVIEW },
    'label from the image': { [SERVICE_NAME_LABEL]: 'billing', [STACK_LABEL]: PREVIEW },
    'service without a stack': { [SERVICE_NAME_LABEL]: `${PREVIEW}_web` },
    'service of another stack': { [SERVICE_NAME_LABEL]: `${PREVIEW}_web`, [STACK_LABEL]: 'shop' },
    standalone: { [STACK_LABEL]: PREVIEW },
  };
  const containers = Object.entries(labelsById).map(([id, Labels]) => ({ Id: id as ContainerId, Labels, Mounts: [] }));
  const removed: string[] = [];
  const files = previewFiles(
    { inspectContainer: async () => undefined, removeContainer: async (id) => void removed.push(id) },
    { list: async () => [], listContainers: async () => containers },
    { ...NO_COPIES, purge: async () => [] },
  );
  for (const preview of await files.list(signal)) await preview.delete(signal);
  expect(removed).toEqual(['preview']);
});

/** Creates a volume without labels that has a file of one MiB. */
function createVolume(Name: string) {
  const Mountpoint = mkdtempSync(join(tmpdir(), 'ruche-preview-'));
  onTestFinished(() => rmSync(Mountpoint, { recursive: true }));
  writeFileSync(join(Mountpoint, 'file'), randomBytes(MIB));
  return { Name, Mountpoint, Driver: 'local', Labels: {}, Options: {}, Scope: 'local' as const, CreatedAt: '' };
}

test("counts what a preview's container writes to its /etc/hostname", async () => {
  const Labels = { [SERVICE_NAME_LABEL]: `${PREVIEW}_web`, [STACK_LABEL]: PREVIEW };
  const inspected = { Id: 'web', HostnamePath: join(createVolume('files').Mountpoint, 'file') } as ContainerInspect; // Only paths are read.
  const files = previewFiles(
    { inspectContainer: async () => inspected, removeContainer: async () => undefined },
    { list: async () => [], listContainers: async () => [{ Id: 'web' as ContainerId, Labels, Mounts: [] }] },
    { ...NO_COPIES, purge: async () => [] },
  );
  const [preview = expect.unreachable()] = await files.list(signal);
  expect(await preview.measure(60_000, signal)).toBeGreaterThanOrEqual(MIB);
});

test('counts the mounted files and the trash of a preview, and purges only its own trash', async () => {
  const content = `ruche-files-${'a'.repeat(32)}`;
  const volumes = [content, 'ruche-trash-1', 'ruche-trash-2'].map(createVolume);
  const container = {
    Id: 'web' as ContainerId,
    Labels: { [SERVICE_NAME_LABEL]: `${PREVIEW}_web`, [STACK_LABEL]: PREVIEW },
    Mounts: [{ Type: 'bind', Source: `/run/ruche/subpaths/${content}/task-0`, Destination: '/out', RW: true }],
  };
  const trashedVolumes = [PREVIEW, 'shop'].map((Stack, index) => ({
    Name: `ruche-trash-${index + 1}`,
    Trash: { ID: `copy of ${Stack}`, Stack },
  })) as TrashedVolume[]; // The other fields are not read.
  const purged: string[] = [];
  async function purge(ids: readonly string[]) {
    purged.push(...ids);
    return [];
  }
  const files = previewFiles(
    { inspectContainer: async () => undefined, removeContainer: async () => undefined },
    { list: async () => volumes, listContainers: async () => [container] },
    { ...NO_COPIES, trashedVolumes, purge },
  );

  const [preview = expect.unreachable(), ...others] = await files.list(signal);
  expect(others).toEqual([]);
  expect(Math.floor(((await preview.measure(60_000, signal)) ?? 0) / MIB)).toBe(2);
  await preview.delete(signal);
  expect(purged).toEqual([`copy of ${PREVIEW}`]);
});
