import { expect, test } from 'vitest';
import { ComposeWorld } from '../../../../test/support/control/compose-world.ts';
import { type ServiceSpec, STACK_LABEL } from '../../../model/index.ts';

const PROTECTION = { 'ruche.volume.snapshots': '24h', 'ruche.backup.schedule': '@daily' };

/** Replaces all labels, as `docker stack deploy` does. */
const withLabels = (labels: object) => (spec: ServiceSpec) => ({
  ...spec,
  Labels: { [STACK_LABEL]: 'shop', ...labels },
});

function protectedWorld(): ComposeWorld {
  const world = new ComposeWorld();
  const services = { app: { volumes: ['files:/files'] }, db: { volumes: ['data:/data'] } };
  world.up(services, { top: { 'x-ruche': { snapshots: '24h', backup: '@daily' } } });
  return world;
}

test('an update without the labels keeps the protection and the group, and says so', () => {
  const world = protectedWorld();
  const warnings = world.updateByHand('db', withLabels({}));
  expect(world.named('db').Spec.Labels).toMatchObject({ ...PROTECTION, 'ruche.placement.with': 'app,db' });
  expect(warnings).toContainEqual(expect.stringContaining('keeps its label ruche.backup.schedule'));
});

test('off ends only the protection that it names', () => {
  const world = protectedWorld();
  world.updateByHand('db', withLabels({ 'ruche.backup.schedule': 'off' }));
  expect(world.named('db').Spec.Labels).toMatchObject({ ...PROTECTION, 'ruche.backup.schedule': 'off' });
});

test('a service without its volumes has nothing left to protect', () => {
  const world = protectedWorld();
  world.updateByHand('db', (spec) => ({
    ...withLabels({})(spec),
    TaskTemplate: { ContainerSpec: { Image: 'app:1' } },
  }));
  expect(world.named('db').Spec.Labels).toEqual({ [STACK_LABEL]: 'shop' });
});
