import { expect, test } from 'vitest';
import { ComposeWorld } from '../../../../test/support/control/compose-world.ts';
import { clockOffsetMs } from '../../../model/index.ts';
import { writersSince } from './dump-clients.ts';

const db = { volumes: ['data:/data'] };
const web = (replicas: number) => ({ deploy: { replicas } });

/** Returns who may have written after a dump, which is taken between two deployments. */
function writersBetween(before: Record<string, object>, after = before) {
  const world = new ComposeWorld();
  world.up({ db, ...(before.web && { web: web(1) }) });
  world.up(before);
  world.run(30);
  const dumpedAt = world.view.storeTime + clockOffsetMs(world.view);
  world.run(30);
  world.up(after);
  world.run(30);
  return writersSince(world.view, world.named('db'), dumpedAt).kind;
}

test('a dump is known to be complete only if all clients were stopped before it, and have stayed so', () => {
  expect(writersBetween({ db, web: web(0) })).toBe('nobody');
  expect(writersBetween({ db, web: web(1) })).toBe('services');
  expect(writersBetween({ db, web: web(1) }, { db, web: web(0) })).toBe('services');
  expect(writersBetween({ db, web: web(0) }, { db, web: web(1) })).toBe('services');
});

test('the writers of a database without clients, or with a published port, are unknown', () => {
  expect(writersBetween({ db })).toBe('unknown');
  expect(writersBetween({ db: { ...db, ports: ['0.0.0.0:8080:80'] }, web: web(0) })).toBe('unknown');
});
