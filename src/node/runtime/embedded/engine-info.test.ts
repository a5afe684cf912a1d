import { expect, test } from 'vitest';
import { machineId } from './engine-info.ts';

test('the engine ID is a UUID that depends only on the hostname and state directory', () => {
  const id = machineId('/var/lib/ruche', 'node1');
  expect(id).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
  expect(machineId('/var/lib/ruche', 'node1')).toBe(id);
  expect(machineId('/var/lib/ruche', 'node2')).not.toBe(id);
  expect(machineId('/var/lib/other', 'node1')).not.toBe(id);
});
