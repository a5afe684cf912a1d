// @slow

import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type AccessApi, stackService, startAccessApi } from '../../../../test/support/access.ts';
import { waitFor } from '../../../../test/support/command.ts';
import type { ImageQuery } from '../../../control/index.ts';
import { engineError } from '../../../engine/index.ts';
import { type ImagePin, isInProgress } from '../../../model/index.ts';

const SHOP = '/ruche/v1/stacks/shop';
const digest = (digit: number) => `sha256:${String(digit).repeat(64)}`;

let api: AccessApi;
let registry: () => Promise<ImagePin>;
let built: ImagePin | undefined;
let queries: ImageQuery[];
const publish = (digit: number) => {
  registry = async () => ({ Source: 'registry', Digest: digest(digit) });
};

beforeEach(async () => {
  built = undefined;
  queries = [];
  publish(1);
  const images = {
    findInCluster: async () => built,
    async resolve(query: ImageQuery) {
      if (built !== undefined) return built;
      queries.push(query);
      return registry();
    },
  };
  api = await startAccessApi(undefined, { images });
  await deploy(stack({ RegistryAuth: 'login' }));
});
afterEach(() => api.stop());

function stack(fields: object = {}, Image = 'alpine:latest') {
  return { Services: ['shop_web', 'shop_api'].map((name) => ({ Spec: stackService(name, { Image }), ...fields })) };
}

const plan = (body: object) => api.root('POST', `${SHOP}/deploy?dry-run=true`, body);

async function deploy(body: object) {
  await api.root('POST', `${SHOP}/deploy`, body);
  while (isInProgress((await api.root('GET', `${SHOP}/deployment`)).Revision.State)) {
    api.clock.advance(1_000);
    await nextTurn();
  }
}

test('a tag that has moved is a change, and the registry is asked once with the stored credentials', async () => {
  expect(await plan(stack())).toMatchObject({ Unchanged: true });
  publish(2);
  queries = [];
  await deploy(stack());
  expect(queries).toMatchObject([{ reference: 'alpine:latest', credentials: { RegistryAuth: 'login' } }]);
  const { Services } = await api.root('GET', `${SHOP}/revisions/3`);
  expect(Services).toMatchObject([{ ImageDigest: digest(2) }, { ImageDigest: digest(2) }]);
});

test('a service that returns to a stack is resolved with the build that its tag last stood for', async () => {
  const Origin = { NodeID: 'lost-manager', TaggedAt: 1 };
  const pin = { Source: 'cluster', Images: [{ ID: digest(7), Architecture: 'amd64' }], Origin } as unknown as ImagePin;
  built = pin;
  await deploy(stack({}, 'tool:latest'));
  built = undefined;
  await deploy(stack());
  queries = [];
  await plan(stack({}, 'tool:latest'));
  expect(queries[0]?.lastPin).toEqual(pin);
});

test('a deployed tag that cannot be resolved is an error, and a new one is a warning', async () => {
  registry = () => Promise.reject(new Error('connection refused'));
  const operator = await api.user('olga', { Role: 'operator', Stack: 'shop' });
  const { body } = await api.send(operator, 'POST', `${SHOP}/deploy`, stack());
  expect(body.message).toMatch(/cannot check whether alpine:latest has moved.*connection refused.*--pull missing/);
  expect((await plan(stack({}, 'app:2'))).Warnings).toEqual([expect.stringContaining('cannot resolve app:2')]);
});

test.each(['engine-returned-unauthorized', 'engine-returned-forbidden'] as const)(
  'the failure %s names the command that logs in to the registry',
  async (code) => {
    registry = () => Promise.reject(engineError(code, { text: 'denied' }));
    await expect(plan(stack())).rejects.toThrow('ruche registry login --stack shop docker.io');
    expect((await plan(stack({}, 'ghcr.io/acme/app:2'))).Warnings).toEqual([
      expect.stringContaining('ruche registry login --stack shop ghcr.io'),
    ]);
  },
);

test('a registry that never responds ends the request with an error', async () => {
  registry = () => new Promise(() => undefined);
  const operator = await api.user('olga', { Role: 'operator', Stack: 'shop' });
  queries = [];
  const response = api.send(operator, 'POST', `${SHOP}/deploy?dry-run=true`, stack());
  await waitFor('the registry is asked', async () => queries.length > 0);
  api.clock.advance(45_000);
  expect((await response).body.message).toContain('cannot check whether alpine:latest has moved');
});

test.each(['missing', 'never'])('the policy %s keeps the image, unless it was rebuilt', async (PullPolicy) => {
  publish(2);
  queries = [];
  expect([(await plan(stack({ PullPolicy }))).Unchanged, queries]).toEqual([true, []]);
  built = { Source: 'cluster', Images: [{ ID: digest(3) }] };
  expect((await plan(stack({ PullPolicy }))).Unchanged).toBe(false);
});

test('the policy never rejects a new tag that the cluster does not have', async () => {
  const operator = await api.user('olga', { Role: 'operator', Stack: 'shop' });
  const { body } = await api.send(operator, 'POST', `${SHOP}/deploy`, stack({ PullPolicy: 'never' }, 'app:2'));
  expect(body.message).toContain('has no image app:2');
});

test('a plan is not applied if its tag has moved since', async () => {
  publish(2);
  const { Fingerprint, Changes } = await plan(stack());
  expect(Changes[0].Fields).toEqual([
    { Field: 'image', Action: 'change', Before: `alpine:latest@${digest(1)}`, After: `alpine:latest@${digest(2)}` },
  ]);
  publish(3);
  await expect(api.root('POST', `${SHOP}/deploy?plan=${Fingerprint}`, stack())).rejects.toThrow('since the plan');
});

test('no policy keeps an upload that the service may no longer use', async () => {
  built = { Source: 'cluster', Images: [{ ID: digest(3) }] };
  await deploy(stack());
  built = undefined;
  const { Changes } = await plan(stack({ PullPolicy: 'missing' }));
  expect(Changes[0].Fields).toMatchObject([{ Field: 'image', After: `alpine:latest@${digest(1)}` }]);
  await expect(plan(stack({ PullPolicy: 'never' }))).rejects.toThrow('has no image');
});

test('a check names the missing privileges without resolving a tag, and cannot start a deployment', async () => {
  const operator = await api.user('olga', { Role: 'operator', Stack: 'shop' });
  const check = (query: string, body: object) => api.send(operator, 'POST', `${SHOP}/deploy?${query}`, body);
  const unbuilt = stack({ PullPolicy: 'never' }, 'app:2');
  const privileged = { Services: [{ Spec: stackService('shop_web', { CapabilityAdd: ['NET_ADMIN'] }) }] };
  queries = [];
  expect((await check('dry-run=true&check-only=true', unbuilt)).status).toBe(200);
  expect((await check('dry-run=true&check-only=true', privileged)).raw).toContain('capability:NET_ADMIN');
  expect([(await check('check-only=true', unbuilt)).status, queries]).toEqual([400, []]);
});
