import { expect, test } from 'vitest';
import { stackOf } from '../../../test/support/compose-model.ts';
import { STACK_LABEL, WRITABLE_FILES_LABEL } from '../../model/index.ts';
import { NOTHING_DEPLOYED } from '../checkout/checkout.ts';
import { supportedBy } from './old-managers.ts';

test('only a manager of version 0.6 gets the label for writable files', () => {
  const file = 'services: {web: {image: web, volumes: ["./one.conf:/one.conf"]}}';
  const stack = stackOf({ files: { 'compose.yaml': file, 'one.conf': 'text' } });
  const labelsFor = (deployed: typeof NOTHING_DEPLOYED) =>
    Object.keys(supportedBy(deployed, stack).services[0]?.spec.TaskTemplate?.ContainerSpec?.Labels ?? {});
  const OtherAuthors = { Variables: {}, ReplacedLines: {}, Files: {}, Directories: {} };
  expect(labelsFor({ ...NOTHING_DEPLOYED, OtherAuthors })).toEqual([WRITABLE_FILES_LABEL, STACK_LABEL]);
  expect(labelsFor(NOTHING_DEPLOYED)).toEqual([STACK_LABEL]);
});
