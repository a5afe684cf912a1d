import { expect, test } from 'vitest';
import type { TaskId } from '../../model/index.ts';
import { defaultBridgeItems, recoverDefaultBridgeAddresses } from './default-bridge.ts';

test("recovers the address of a task without networks from the host's routes", () => {
  const [web, db] = ['web1' as TaskId, 'db1' as TaskId];
  const { host } = defaultBridgeItems({ id: web, namespace: 'r-web1', address: '169.254.0.7' });
  const other = { kind: 'route', family: 4, to: '10.0.1.0/24', device: 'ruche._db1' } as const;
  expect(recoverDefaultBridgeAddresses([...host, other], [web, db])).toEqual(new Map([[web, '169.254.0.7']]));
});
