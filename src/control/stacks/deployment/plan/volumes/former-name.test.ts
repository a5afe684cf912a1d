import { expect, test } from 'vitest';
import { stackOf } from '../../../../../../test/support/compose-model.ts';
import { ComposeWorld } from '../../../../../../test/support/control/compose-world.ts';
import { stackRequestOf } from '../../../../../compose/index.ts';
import { Permissions } from '../../../../../model/index.ts';
import { runToCompletion } from '../../../../runtime/steps.ts';
import { unrestrictedCaller } from '../inputs.ts';
import { planDeployment } from '../plan-deployment.ts';
import { acceptStackRequest } from '../request/accept-request.ts';

const db = { image: 'app:1', volumes: ['data:/data'] };
const web = { image: 'app:1' };

function shop(): ComposeWorld {
  const world = new ComposeWorld();
  world.up({ db, web });
  return world;
}

/** Returns what the first plan of the stack `store` says about `shop`. */
function planStore(world: ComposeWorld, services: object, permissions?: Permissions): string[] {
  const file = JSON.stringify({ services, volumes: { data: {} } });
  const request = stackRequestOf(stackOf({ files: { 'compose.yaml': file } }));
  const sent = JSON.parse(JSON.stringify(request).replaceAll('shop', 'store'));
  const accepted = runToCompletion(acceptStackRequest('store', sent));
  const inputs = { ...world.context, caller: { ...unrestrictedCaller(), permissions }, volumes: world.volumeInputs };
  const { findings } = planDeployment(world.view, { kind: 'deploy', accepted, sent }, inputs);
  return findings.map(({ message }) => message).filter((message) => message.includes('shop'));
}

test('the first plan of a renamed project names its former volumes, also after the removal of their stack', () => {
  const world = shop();
  const copy = 'ruche volume export shop_data .* && ruche volume import store_data .* --stack store';
  expect(planStore(world, { db, web, added: web })).toEqual([expect.stringMatching(`ruche stack rm shop && ${copy}`)]);
  world.remove();
  expect(planStore(world, { db, web })).toEqual([expect.stringMatching(`first run: ${copy}`)]);
});

test('a plan names no stack with other services, and none that the user cannot see', () => {
  expect(planStore(shop(), { db, blog: web })).toEqual([]);
  expect(planStore(shop(), { db, web }, new Permissions([{ Role: 'operator', Stack: 'store' }]))).toEqual([]);
});
