import { expect, test } from 'vitest';
import { World } from '../../../../test/support/control/world.ts';
import type { Node, NodeId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { DownNodes } from './down-nodes.ts';

test('excludes nodes that went down long ago from the counts and does not read them again', () => {
  const world = new World();
  const ids = world.addNodes(5).map(({ ID }) => ID);
  const down = new DownNodes();
  const change = (id: NodeId | undefined, state: 'down' | 'ready') => {
    const before = world.view.get('node', id ?? '');
    world.setState(id ?? ('' as NodeId), state);
    return down.update({ before, after: world.view.get('node', id ?? '') });
  };
  const read: string[] = [];
  const get = (table: 'node', id: string): Node | undefined => {
    read.push(id);
    return world.view.get(table, id);
  };
  const view = { get, count: () => world.view.count('node') } as unknown as View;

  expect(change(ids[0], 'down')).toBe(true);
  world.run(20);
  const since = world.clock.now();
  expect(change(ids[1], 'down')).toBe(true);
  expect(down.lostSince(view, since)).toMatchObject({ lost: [{ ID: ids[1] }], total: 4 });

  read.length = 0;
  expect(change(ids[0], 'ready')).toBe(false);
  expect(down.lostSince(view, since)).toMatchObject({ lost: [{ ID: ids[1] }], total: 5 });
  expect(read).toEqual([ids[1]]);
});
