import { expect, test } from 'vitest';
import { StandbyWorld } from '../../test/support/control/standby-world.ts';
import { Permissions } from '../model/index.ts';
import { assessDataProtection } from './data-protection.ts';

test('a stack loses what its least protected volume loses', () => {
  const world = new StandbyWorld();
  expect(assessDataProtection(world.withCopy(8_000)).Stacks).toEqual([
    {
      Name: 'shop',
      IfNodeFails: { Volume: 'shop_db', Source: 'standby', AgeMs: 8_000 },
      IfAllNodesFail: { Volume: 'shop_db', Source: 'none' },
    },
  ]);
  world.addWriter('shop', 'uploads');
  expect(assessDataProtection(world.withCopy(8_000)).Stacks[0]?.IfNodeFails).toEqual({
    Volume: 'shop_uploads',
    Source: 'none',
  });
});

test('a service that replicates itself is protected only while it has a member on another node', () => {
  const world = new StandbyWorld({ 'ruche.volume.rebuild': 'true' });
  const source = () => assessDataProtection(world.withCopy(undefined)).Stacks[0]?.IfNodeFails.Source;
  expect(source()).toBe('none');
  const [service = expect.unreachable()] = world.view.list('service');
  world.updateService(service.ID, (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 2 } } }));
  world.run(20);
  expect(source()).toBe('replicas');
});

test('a user sees only the volumes of their stacks', () => {
  const world = new StandbyWorld();
  world.addWriter('blog', 'db');
  const permissions = new Permissions([{ Role: 'viewer', Stack: 'blog' }]);
  expect(assessDataProtection({ ...world.withCopy(0), permissions })).toMatchObject({
    Volumes: [{ Name: 'blog_db' }],
    Stacks: [{ Name: 'blog' }],
  });
});

test('a backup counts when all nodes fail, and when it is newer than a standby that is behind', () => {
  const world = new StandbyWorld();
  world.run(300);
  world.addBackup(100_000);
  const backup = { Source: 'backup', AgeMs: 100_000 };
  const stacksWith = (ageMs: number) => assessDataProtection(world.withCopy(ageMs)).Stacks;
  expect(stacksWith(90_000)).toMatchObject([{ IfNodeFails: { Source: 'standby' }, IfAllNodesFail: backup }]);
  expect(stacksWith(200_000)).toMatchObject([{ IfNodeFails: backup }]);
});
