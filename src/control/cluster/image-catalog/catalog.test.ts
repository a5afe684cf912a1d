import { beforeEach, expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { clusterObject, put, serviceObject, taskObject, write } from '../../../../test/support/store/fixtures.ts';
import { parseRegistryHost, registryLoginId, type Service } from '../../../model/index.ts';
import { Store, type Transaction } from '../../../store/index.ts';
import type { JobOutcome } from '../../runtime/leader-job.ts';
import {
  CREDENTIAL_REFRESH_MS,
  clusterCredentials,
  credentialRefreshJob,
  registryLoginCreation,
} from './registry-logins.ts';
import { findUpload, UNUSED_UPLOAD_RETENTION_MS, uploadCreation, uploadExpiry } from './uploads.ts';
import { imagesToReplicate, neededImages } from './uses.ts';

let store: Store;
beforeEach(() => {
  store = new Store();
  write(store, [put('cluster', clusterObject())]);
});

const id = (digit: number) => `sha256:${String(digit).repeat(64)}`;
const apply = (...transactions: ReadonlyArray<Transaction | undefined>) =>
  write(
    store,
    transactions.flatMap((transaction) => transaction?.changes ?? []),
  );

function upload(Stack: string | undefined, Name: string, digit: number): void {
  const Images = [{ ID: id(digit), Platform: 'linux/amd64', SizeBytes: 1 }];
  apply(uploadCreation(store, { Name, ...(Stack && { Stack }), Images }, undefined, 0));
}

function deploy(digit: number): void {
  const stored = store.get('service', 'service1');
  const { Spec, ...created } = serviceObject({ image: id(digit) });
  const object: Service = { ...(stored ?? created), Spec, ...(stored && { PreviousSpec: stored.Spec }) };
  write(store, [{ kind: 'put', table: 'service', object, newVersion: true }]);
}

test('a service needs its image, its rollback target, and an older image for as long as a task runs it', () => {
  deploy(1);
  const task = taskObject(store, { state: 'running' });
  write(store, [put('task', task)]);
  for (const digit of [2, 3, 4]) deploy(digit);
  expect([...neededImages(store).keys()].sort()).toEqual([1, 3, 4].map(id));
  write(store, [put('task', { ...task, Status: { ...task.Status, State: 'shutdown' } })]);
  expect([...neededImages(store).keys()].sort()).toEqual([3, 4].map(id));
});

test("a stack sees its own uploads and the cluster's, under every spelling of the name", () => {
  upload('shop', 'docker.io/library/postgres:17', 1);
  upload(undefined, 'tool', 2);
  upload('blog', 'tool:latest', 3);
  const find = (stack: string | undefined, name: string) => findUpload(store, stack, name)?.Spec.Images[0]?.ID;
  expect(['shop', 'blog', undefined].map((stack) => find(stack, 'postgres:17'))).toEqual([id(1), undefined, undefined]);
  expect(['shop', 'blog', undefined].map((stack) => find(stack, 'library/tool'))).toEqual([2, 3, 2].map(id));
  expect(find('shop', `postgres:17@${id(9)}`)).toBeUndefined();
});

test('an uploaded name expires a week after its last use', () => {
  upload('shop', 'app', 1);
  const isKeptAt = (now: number) => {
    apply(...uploadExpiry(store, now));
    return imagesToReplicate(store).has(id(1)) && findUpload(store, 'shop', 'app') !== undefined;
  };
  const week = UNUSED_UPLOAD_RETENTION_MS;
  expect(isKeptAt(0)).toBe(true);
  deploy(1);
  expect(isKeptAt(week)).toBe(true);
  write(store, [{ kind: 'remove', table: 'service', id: 'service1' }]);
  expect([2 * week, 3 * week - 1, 3 * week].map(isKeptAt)).toEqual([true, true, false]);
});

function login(Stack: string | undefined, address: string, RegistryAuth: string, Helper?: string): void {
  const spec = { Registry: parseRegistryHost(address) ?? '', Username: 'user', ...(Stack && { Stack }) };
  apply(registryLoginCreation(store, { ...spec, ...(Helper && { Helper }) }, { RegistryAuth }, 0));
}

test.each([
  ['shop', 'ghcr.io/a/b:1', 'shop'],
  ['blog', 'ghcr.io/a/b:1', 'cluster'],
  [undefined, `GHCR.io/a/b@${id(1)}`, 'cluster'],
  ['shop', 'postgres', 'hub'],
  ['shop', 'ghcr.io', 'hub'],
  ['shop', 'ghcr.io:8443/a', undefined],
  ['shop', 'ghcr.io.example.com/a', undefined],
  ['shop', 'example.com/ghcr.io/a', undefined],
])('stack %s pulls %s with the login %s', (stack, image, expected) => {
  login(undefined, 'https://ghcr.io/v2/', 'cluster');
  login('shop', 'ghcr.io', 'shop');
  login(undefined, 'https://index.docker.io/v1/', 'hub');
  expect(clusterCredentials(store, stack, image)?.RegistryAuth).toBe(expected);
});

test.each(['', 'registry', '-x.com', 'a.com:port', 'user@a.com', 'a.com\n'])('%j is not a registry', (address) => {
  expect(parseRegistryHost(address)).toBeUndefined();
});

test('a refresh writes only changes, and a failure keeps the last credentials', () => {
  const job = credentialRefreshJob(() => expect.unreachable());
  const key = registryLoginId(undefined, 'ecr.example');
  login(undefined, 'ecr.example', 'first', 'ecr-login');
  login('shop', 'ecr.example', 'password');
  expect(job.input(store, registryLoginId('shop', 'ecr.example'))).toBeUndefined();
  const input = job.input(store, key);
  const record = (outcome: JobOutcome<{ RegistryAuth: string }>) =>
    job.record(store, key, outcome, { now: 0, random: new SeededRandom(1) });
  const state = () => store.get('registryLogin', key)?.Internal;
  expect(record({ kind: 'succeeded', result: { RegistryAuth: 'first' } })).toBeUndefined();
  apply(record({ kind: 'failed', error: new Error('no\nrole'), failures: 1 }));
  expect(state()).toMatchObject({ RegistryAuth: 'first', Problem: 'no role' });
  apply(record({ kind: 'succeeded', result: { RegistryAuth: 'second' } }));
  expect([state()?.RegistryAuth, state()?.Problem]).toEqual(['second', undefined]);
  expect([job.input(store, key), job.dueAt(store, key, 5)]).toEqual([input, 5 + CREDENTIAL_REFRESH_MS]);
});
