import { expect, test } from 'vitest';
import type { PortConfig, TaskId } from '../model/index.ts';
import { PortReservations } from './ports/reservations.ts';
import { TaskAllocator } from './task-allocations.ts';

const [web, db] = ['web' as TaskId, 'db' as TaskId];
const port = (PublishedPort?: number): PortConfig => ({
  Protocol: 'tcp',
  TargetPort: 80,
  PublishMode: 'host',
  ...(PublishedPort !== undefined && { PublishedPort }),
});

/** Creates a node on which other processes use ports 22 and 40000. The search for a free port starts at 40000. */
function setUp() {
  const portsInUse = ['tcp/22', 'tcp/40000'];
  const claims = new PortReservations(async (requested) => portsInUse.filter((port) => requested.has(port)));
  let next = 40_000;
  const tasks = new TaskAllocator(claims, async () => next++);
  return { reserved: claims.owners, tasks };
}

test('returns the same ports to a task until it is released', async () => {
  const { reserved, tasks } = setUp();
  const allocated = await tasks.allocatePorts(web, [port(8080), port()]);
  expect(allocated.map(({ PublishedPort }) => PublishedPort)).toEqual([8080, 40_001]);
  expect(await tasks.allocatePorts(web, [port(8080), port()])).toBe(allocated);
  expect(tasks.release(web)).toBe(true);
  expect(tasks.release(web)).toBe(false);
  expect(reserved.size).toBe(0);
});

test("names the port that is in use and reserves none of the task's other ports", async () => {
  const { reserved, tasks } = setUp();
  await expect(tasks.allocatePorts(web, [port(8080), port(22)])).rejects.toThrow(
    'port 22/tcp is already in use on this node',
  );
  expect(reserved.size).toBe(0);
  await tasks.allocatePorts(web, [port(8080)]);
  await expect(tasks.allocatePorts(db, [port(8080)])).rejects.toThrow('port 8080/tcp is already in use on this node');
});

test('reuses a released address last and skips restored allocations', async () => {
  const { tasks } = setUp();
  tasks.restore({ defaultBridgeAddresses: new Map([[web, '169.254.0.2']]), hostPorts: new Map([[web, [port(8080)]]]) });
  tasks.allocateAddress(db);
  expect([...tasks.defaultBridgeAddresses.values()]).toEqual(['169.254.0.2', '169.254.0.3']);
  tasks.release(db);
  tasks.allocateAddress(db);
  expect(tasks.defaultBridgeAddresses.get(db)).toBe('169.254.0.4');
  await expect(tasks.allocatePorts(db, [port(8080)])).rejects.toThrow('is already in use');
});

test('sets aside the address that a container was created with after a reboot', () => {
  const newProcess = () => new TaskAllocator(new PortReservations(async () => []));
  const address = newProcess().allocateAddress(web);
  const tasks = newProcess();
  tasks.restore({
    defaultBridgeAddresses: new Map(),
    hostPorts: new Map(),
    recoveredAddresses: new Map([[web, address]]),
  });
  expect(tasks.defaultBridgeAddresses.size).toBe(0);
  expect(tasks.allocateAddress(db)).not.toBe(address);
  expect(tasks.allocateAddress(web)).toBe(address);
});

test("reserves the port of an earlier daemon's container only when its task requests it", async () => {
  const { reserved, tasks } = setUp();
  tasks.restore({
    defaultBridgeAddresses: new Map(),
    hostPorts: new Map(),
    recoveredPorts: new Map([[web, [port(40_123)]]]),
  });
  expect(reserved.size).toBe(0);
  expect(await tasks.allocatePorts(web, [port()])).toEqual([port(40_123)]);
  tasks.release(web);
  tasks.markRunning(web);
  expect(reserved.size).toBe(0);
});

test('does not choose the port of a program that is restarting', async () => {
  const allocated = await setUp().tasks.allocatePorts(web, [port()], new Set(['tcp/40001']));
  expect(allocated).toMatchObject([{ PublishedPort: 40_002 }]);
});
