import { expect, test } from 'vitest';
import { type ContainerId, SERVICE_NAME_LABEL, STACK_LABEL } from '../../model/index.ts';
import { previewFiles } from './preview-files.ts';

const PREVIEW = 'shop--preview-a';
const { signal } = new AbortController();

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
    { deletePreviewVolume: async () => expect.unreachable('there is no volume') },
  );
  for (const preview of await files.list(signal)) await preview.delete(signal);
  expect(removed).toEqual(['preview']);
});
