import { expect, test } from 'vitest';
import { ComposeWorld, POSTGRES } from '../../../../../../test/support/control/compose-world.ts';
import { operationCreation, planRestore } from '../../../../data/operations/index.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import { copiedPasswordRefusals } from './copied-passwords.ts';

const db = { volumes: [`data:${POSTGRES.dataDirectory}`], environment: { POSTGRES_PASSWORD: 'live' } };

function restore(world: ComposeWorld, stack: string, snapshot = world.snapshot('db', 'files')): void {
  const plan = planRestore(world.view, { snapshots: [snapshot], node: undefined, name: undefined, stack });
  world.commit(operationCreation(world.view, 'op', plan, world.now));
  world.work(60);
  expect(world.operation.Phase).toBe('complete');
}

test.each([
  ['live', []],
  ['staged', [expect.stringMatching(/staging_data has the files of shop_db.*ruche volume rm staging_data/)]],
])('the first deployment of copied files with the password %s', (password, refusals) => {
  const world = new ComposeWorld({ db: POSTGRES });
  world.up({ db });
  restore(world, 'staging');

  const live = JSON.stringify(world.named('db').Spec);
  const Spec = JSON.parse(live.replaceAll('shop', 'staging').replace('=live', `=${password}`));
  const proposed = { view: world.view, content: { Services: [{ Spec }] }, findings: [] } as unknown as ProposedRevision;
  expect(copiedPasswordRefusals(proposed).map(({ message }) => message)).toEqual(refusals);
});

test('a volume forgets its source once a replica has it', () => {
  const world = new ComposeWorld({ db: POSTGRES });
  world.up({ db });
  const foreign = { ...world.snapshot('db', 'files'), Stack: 'old', Volume: 'old_data', VolumeIDs: [] };
  expect(() => restore(world, 'shop', foreign)).toThrow('would get the passwords that are in the files of old_data');
  world.updateService(world.named('db').ID, (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 0 } } }));
  world.run(10);
  restore(world, 'shop', foreign);
  const records = [...world.view.find('volumeRecord', 'volume', 'shop_data')];
  expect(records.map(({ CopiedFrom }) => CopiedFrom)).toEqual([undefined]);
});
