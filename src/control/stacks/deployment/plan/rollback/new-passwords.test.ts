// @slow

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ComposeWorld, POSTGRES } from '../../../../../../test/support/control/compose-world.ts';
import { payloadFiles, payloadReader, payloadText } from '../../../../../model/index.ts';
import { withLatestRecord } from '../../revisions/lookup.ts';
import { dataRollbackTarget } from '../../rollout/release-snapshots.ts';
import { differsOnlyInPasswords } from './new-passwords.ts';

const replaced = [{ before: 'postgres', after: 'n3w/pass' }];

/** The first password is also the name of the user, of the database and of the protocol. */
function release(world: ComposeWorld, password: string, image: string) {
  const DATABASE_URL = `postgres://postgres:${encodeURIComponent(password)}@db/postgres`;
  const services = {
    db: {
      volumes: [`data:${POSTGRES.dataDirectory}`],
      environment: { POSTGRES_USER: 'postgres', POSTGRES_PASSWORD: password },
      healthcheck: { test: `check -p${password}` },
    },
    web: { image, depends_on: ['db'], environment: { DATABASE_URL, RELEASE: image }, secrets: ['pw', 'other'] },
    worker: { depends_on: ['web'], command: ['work', '-U', 'postgres', '-P', password] },
  };
  const top = { secrets: { pw: { file: './pw' }, other: { file: './other' } } };
  const state = image === 'crash:1' ? 'rolled-back' : 'succeeded';
  return world.up(services, { top, files: { pw: `${password}\n`, other: image }, state });
}

function start() {
  const world = new ComposeWorld({ db: { ...POSTGRES, databaseVersion: '17' } });
  release(world, 'postgres', 'web:1');
  return world;
}

function expectFirstReleaseWithNewPassword(world: ComposeWorld, otherSecret = 'web:1'): void {
  const files = payloadFiles(world.containerOf('web')).flatMap((file) => payloadReader(world.view)(file) ?? []);
  expect(files.map(payloadText).sort()).toEqual(['n3w/pass\n', otherSecret]);
  expect(world.containerOf('web')).toMatchObject({
    Image: 'web:1',
    Env: ['DATABASE_URL=postgres://postgres:n3w%2Fpass@db/postgres', 'RELEASE=web:1'],
  });
  expect(world.containerOf('worker').Args).toEqual(['work', '-U', 'postgres', '-P', 'n3w/pass']);
  expect(world.containerOf('db').Env).toEqual(['POSTGRES_PASSWORD=n3w/pass', 'POSTGRES_USER=postgres']);
  expect(world.containerOf('db').Healthcheck?.Test).toContain('check -pn3w/pass');
}

test('an automatic rollback keeps the password that the database has, and nothing else of its release', () => {
  const world = start();
  world.passwords = replaced;
  expect(release(world, 'n3w/pass', 'crash:1').notes).toContain('a rollback of this release keeps it');
  expectFirstReleaseWithNewPassword(world);
});

test('a manual rollback of that release keeps the password too, and the newest content of each secret', () => {
  const world = start();
  world.passwords = replaced;
  release(world, 'n3w/pass', 'web:2');
  world.passwords = undefined;
  expect(world.rollBack().State).toBe('succeeded');
  expectFirstReleaseWithNewPassword(world, 'web:2');
});

test('a rollback with data to the revision with the old password names the one that has the snapshots', () => {
  const world = start();
  world.passwords = replaced;
  release(world, 'n3w/pass', 'web:2');
  const stack = withLatestRecord(world.stack, { Snapshots: [] });
  expect(() => dataRollbackTarget(stack, stack.History[0])).toThrow('run: ruche rollback shop 2 --data');
  expect(dataRollbackTarget(stack, stack.History[1]).number).toBe(2);
});

test('a password that the server has not confirmed is rolled back, with the advice to deploy a fix', () => {
  const world = start();
  release(world, 'n3w/pass', 'crash:1');
  expect(world.containerOf('db').Env).toContain('POSTGRES_PASSWORD=postgres');
  expect(world.record.Notes?.join()).toContain('new login for the database in volume shop_data');
  expect(world.record.Remedies).toEqual([{ Kind: 'deploy' }]);
});

test('two texts match exactly if nothing but the password differs', async () => {
  const password = fc.stringMatching(/^[a-c/]{1,4}$/);
  const parts = fc.array(fc.stringMatching(/^[x-z:@]{1,4}$/), { minLength: 2, maxLength: 5 });
  await fc.assert(
    fc.asyncProperty(password, password, parts, async (before, after, around) => {
      const passwords = [{ before, after }];
      const [older, newer] = [around.join(before), around.join(after)];
      expect(differsOnlyInPasswords(older, newer, passwords)).toBe(before !== after);
      expect(differsOnlyInPasswords(older, `${newer}!`, passwords)).toBe(false);
      expect(differsOnlyInPasswords(`!${older}`, newer, passwords)).toBe(false);
    }),
    { seed: 1 },
  );
});
