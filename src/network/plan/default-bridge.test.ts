import { expect, test } from 'vitest';
import type { TaskId } from '../../model/index.ts';
import { aloneItems, aloneTasks } from './default-bridge.ts';

test('what a task that is in no network was given is found again in the routes of the machine', () => {
  const [web, db] = ['web1' as TaskId, 'db1' as TaskId];
  const { machine } = aloneItems({ id: web, namespace: 'r-web1', address: '169.254.0.7' });
  const other = { kind: 'route', family: 4, to: '10.0.1.0/24', device: 'ruche._db1' } as const;
  expect(aloneTasks([...machine, other], [web, db])).toEqual(new Map([[web, '169.254.0.7']]));
});
