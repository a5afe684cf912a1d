import { expect, test } from 'vitest';
import { Labels, StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';
import type { Mount } from '../../../../../model/index.ts';
import { known } from '../../../../runtime/fact.ts';

const named: Mount = { Type: 'volume', Source: 'shop_static', Target: '/static/', VolumeOptions: { Labels } };
const anonymous: Mount = { Type: 'volume', Target: '/static' };

/** Releases an image with other files in `/static`, and returns the questions about them. */
function release(before: readonly Mount[], after: readonly Mount[]): string[] {
  const world = new StackWorld();
  const images = new Map([['shop_web', known({ volumes: [], withChangedFiles: known(['/static']) })]]);
  world.volumeInputs = { images, anonymous: [], inventory: { volumes: [], unreachable: [] } };
  world.deploy([service('web', 'web:1', { container: { Mounts: [...before] } })]);
  const { questions } = world.start([service('web', 'web:2', { container: { Mounts: [...after] } })]);
  return questions.map(({ message }) => message).filter((message) => message.includes('hides them'));
}

test.each([
  ['named', named, 'copy them into the volume'],
  ['read-only', { ...named, ReadOnly: true }, 'copy them into the volume'],
  ['anonymous', anonymous, 'ruche.volume.ignore'],
])('asks if a %s volume hides the files of a new build', (_kind, mount, remedy) => {
  expect(release([mount], [mount])).toEqual([expect.stringContaining(remedy)]);
});

test('does not warn about a new volume, or one that never gets files from the image', () => {
  const withoutCopy = { ...named, VolumeOptions: { Labels, NoCopy: true } };
  expect([release([], [named]), release([], [anonymous]), release([withoutCopy], [withoutCopy])]).toEqual([[], [], []]);
});
