import { expect, test } from 'vitest';
import { ComposeWorld } from '../../../../test/support/control/compose-world.ts';
import { plainFields } from './fields.ts';

test('shows single files by their paths, and no label that describes them', () => {
  const world = new ComposeWorld({ app: { volumes: ['/tmp'] } });
  const volumes = ['./a.conf:/a.conf:rw', './b.conf:/b.conf', './b.conf:/tmp/b.conf'];
  world.up({ app: { volumes } }, { files: { 'a.conf': 'a', 'b.conf': 'b' } });
  const fields = Object.fromEntries(plainFields(world.view, { Spec: world.named('app').Spec, DependsOn: [] }));
  expect(fields).toMatchObject({
    'volumes./a.conf': './a.conf (volume)',
    'configs./a.conf': expect.any(String),
    'volumes./b.conf.writes': 'fail without ":rw"',
    'volumes./tmp/b.conf.writes': 'are lost with the task',
  });
  expect(Object.keys(fields).filter((name) => /\.ruche\/|ruche-.*-files/.test(name))).toEqual([]);
});
