import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { BackupSnapshot, ServiceSpec } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findPasswordConflict } from './foreign-passwords.ts';

const files = { Kind: 'files', Stack: 'shop', Volume: 'shop_data' } as BackupSnapshot;
const FROM_FILE = ['POSTGRES_PASSWORD_FILE=/run/secrets/db'];

/** The ID of a secret is its stack and its content. */
function database(stack: string, Env: string[], secret?: string, Replicas = 1): ServiceSpec {
  const Mounts = [{ Type: 'volume', Source: `${stack}_data`, Target: '/data' }];
  const Secrets =
    secret === undefined ? [] : [{ SecretID: `${stack}/${secret}`, File: { Name: 'db', UID: '0', GID: '0' } }];
  return {
    Name: `${stack}_db`,
    Labels: { 'ruche.database.directory': '/data' },
    Mode: { Replicated: { Replicas } },
    TaskTemplate: { ContainerSpec: { Env, Mounts, Secrets } },
  } as ServiceSpec;
}

function conflictOf(source: ServiceSpec | undefined, target: ServiceSpec, snapshot = files, stack?: string): string {
  const view = {
    find: () => (source === undefined ? [] : [{ Spec: source }]),
    get: (_table: string, ID: string) => ({ ID, Spec: {}, Internal: { Data: ID.split('/')[1] } }),
  } as unknown as View;
  return String(findPasswordConflict(view, snapshot, 'staging_data', [target], stack) ?? '');
}

test('files are refused exactly if the passwords differ, in variables or in secrets', async () => {
  const password = fc.constantFrom('a', 'a=b', 'a=c', 'A');
  const property = fc.asyncProperty(password, password, fc.boolean(), async (live, staged, isSecret) => {
    const specOf = (stack: string, value: string) =>
      isSecret ? database(stack, FROM_FILE, value) : database(stack, [`TZ=${stack}`, `POSTGRES_PASSWORD=${value}`]);
    const conflict = conflictOf(specOf('shop', live), specOf('staging', staged));
    expect(conflict).toMatch(live === staged ? /^$/ : /ruche backup now shop_db --dump/);
  });
  await fc.assert(property, { seed: 1 });
});

test('files are refused if the passwords cannot be compared, unless the database is stopped', () => {
  expect(conflictOf(database('shop', FROM_FILE), database('staging', FROM_FILE))).toContain('--dump');
  expect(conflictOf(undefined, database('staging', []))).toContain('ruche scale staging_db=0');
  expect(conflictOf(undefined, database('staging', [], undefined, 0))).toBe('');
});

test('a stopped database is refused files with passwords that are known to differ', () => {
  const stopped = database('staging', ['POSTGRES_PASSWORD=b'], undefined, 0);
  expect(conflictOf(database('shop', ['POSTGRES_PASSWORD=a']), stopped)).toContain('with a dump once it runs');
  expect(conflictOf(database('shop', ['POSTGRES_PASSWORD=b']), stopped)).toBe('');
});

test('a refused restore names the command that loads the dump, because --at would choose a local snapshot again', () => {
  const [live, staged] = [database('shop', ['POSTGRES_PASSWORD=a']), database('staging', ['POSTGRES_PASSWORD=b'])];
  expect(conflictOf(live, staged, files, 'staging')).toMatch(
    /"ruche backup now shop_db --dump".*: ruche volume restore shop_db --snapshot latest --to-stack staging$/,
  );
});

test('a dump has no conflict', () => {
  expect(conflictOf(undefined, database('staging', []), { ...files, Kind: 'dump' })).toBe('');
});
