import { expect, test } from 'vitest';
import { ComposeWorld, POSTGRES } from '../../../../../test/support/control/compose-world.ts';
import { payloadOf } from '../../../../model/index.ts';
import { canRollBack, hasItsPayloads } from '../plan/rollback/rollback-target.ts';
import { requestedPayloadRemoval } from './hidden-payloads.ts';

const db = { volumes: [`data:${POSTGRES.dataDirectory}`], secrets: ['pw'] };

function deploy(world: ComposeWorld, data = {}): string {
  world.up({ db }, { top: { secrets: { pw: { file: './pw' } }, volumes: { data } }, files: { pw: 'first' } });
  const [{ SecretID = '' } = {}] = world.containerOf('db').Secrets ?? [];
  return atob(payloadOf(world.view.get('secret', SecretID) ?? expect.unreachable()).Data);
}

function removeWithDocker(world: ComposeWorld): void {
  world.removeService(world.named('db').ID);
  for (const secret of [...world.view.list('secret')])
    world.commit(requestedPayloadRemoval(world.view, 'secret', secret));
  world.run(30);
}

const removeWithRuche = (world: ComposeWorld) => world.remove();

test.each([
  ['docker', 'its own', [removeWithDocker], {}],
  ['docker and then ruche', 'its own', [removeWithDocker, removeWithRuche], {}],
  ['docker', 'an external', [removeWithDocker], { external: true }],
  ['ruche', 'an external', [removeWithRuche], { external: true }],
])('a stack that %s has removed keeps its rotation for %s volume', (_client, _volume, removals, data) => {
  const world = new ComposeWorld({ db: POSTGRES });
  const volumes = [{ Name: 'data', NodeID: [...world.view.list('node')][0]?.ID, Labels: {} }];
  if ('external' in data) Object.assign(world.volumeInputs?.inventory ?? {}, { volumes });
  deploy(world, data);
  world.startRotation('rotated');
  world.finishOperation();
  for (const remove of removals) remove(world);
  expect(deploy(world, data)).toBe('rotated');
  expect(Array.from(world.view.list('secret'), ({ Internal }) => Internal.IsHidden)).toEqual([undefined]);
});

test('a secret without a rotation is deleted, so no rollback that needs it is offered', () => {
  const world = new ComposeWorld({ db: POSTGRES });
  deploy(world);
  removeWithDocker(world);
  expect(world.view.count('secret')).toBe(0);
  expect([canRollBack(world.view, world.stack), hasItsPayloads(world.view, world.stack, 1)]).toEqual([false, false]);
});
