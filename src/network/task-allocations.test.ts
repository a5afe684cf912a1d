import { expect, test } from 'vitest';
import type { PortConfig, TaskId } from '../model/index.ts';
import { PortClaims } from './ports/reservations.ts';
import { TasksOfNode } from './task-allocations.ts';

const [web, db] = ['web' as TaskId, 'db' as TaskId];
const port = (PublishedPort?: number): PortConfig => ({
  Protocol: 'tcp',
  TargetPort: 80,
  PublishMode: 'host',
  ...(PublishedPort !== undefined && { PublishedPort }),
});

/** A node on which programs listen at ports 22 and 40000, and who looks for a free one finds 40000 first. */
function setUp() {
  const programs = ['tcp/22', 'tcp/40000'];
  const claims = new PortClaims(async (wanted) => programs.filter((port) => wanted.has(port)));
  let next = 40_000;
  const tasks = new TasksOfNode(claims, async () => next++);
  return { held: claims.owners, tasks };
}

test('a task has its ports until it is released, and the same when it asks again', async () => {
  const { held, tasks } = setUp();
  const given = await tasks.givePorts(web, [port(8080), port()]);
  expect(given.map(({ PublishedPort }) => PublishedPort)).toEqual([8080, 40_001]);
  expect(await tasks.givePorts(web, [port(8080), port()])).toBe(given);
  expect(tasks.release(web)).toBe(true);
  expect(tasks.release(web)).toBe(false);
  expect(held.size).toBe(0);
});

test('a port that somebody has fails the task by name, and takes none of the others', async () => {
  const { held, tasks } = setUp();
  await expect(tasks.givePorts(web, [port(8080), port(22)])).rejects.toThrow('port 22/tcp of this node is taken');
  expect(held.size).toBe(0);
  await tasks.givePorts(web, [port(8080)]);
  await expect(tasks.givePorts(db, [port(8080)])).rejects.toThrow('port 8080/tcp of this node is taken');
});

test('an address goes to the next task only after all others, also those that an earlier process gave', async () => {
  const { tasks } = setUp();
  tasks.restore({ alone: new Map([[web, '169.254.0.2']]), hostPorts: new Map([[web, [port(8080)]]]) });
  tasks.giveAddress(db);
  expect([...tasks.alone.values()]).toEqual(['169.254.0.2', '169.254.0.3']);
  tasks.release(db);
  tasks.giveAddress(db);
  expect(tasks.alone.get(db)).toBe('169.254.0.4');
  await expect(tasks.givePorts(db, [port(8080)])).rejects.toThrow('is taken');
});

test('after a reboot a task has the address that its container was made with, whoever asks first', () => {
  const newProcess = () => new TasksOfNode(new PortClaims(async () => []));
  const address = newProcess().giveAddress(web);
  const tasks = newProcess();
  tasks.restore({ alone: new Map(), hostPorts: new Map(), promised: new Map([[web, address]]) });
  expect(tasks.alone.size).toBe(0);
  expect(tasks.giveAddress(db)).not.toBe(address);
  expect(tasks.giveAddress(web)).toBe(address);
});

test('a container that an earlier process made has the port that it was made with, once its task asks for it', async () => {
  const { held, tasks } = setUp();
  tasks.restore({ alone: new Map(), hostPorts: new Map(), promisedPorts: new Map([[web, [port(40_123)]]]) });
  expect(held.size).toBe(0);
  expect(await tasks.givePorts(web, [port()])).toEqual([port(40_123)]);
  tasks.release(web);
  tasks.noteRunning(web);
  expect(held.size).toBe(0);
});
