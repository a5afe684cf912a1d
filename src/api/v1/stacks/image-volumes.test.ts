import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type AccessApi, stackService, startAccessApi } from '../../../../test/support/access.ts';
import { isInProgress, registryCredentialsOf } from '../../../model/index.ts';

const SHOP = '/ruche/v1/stacks/shop';
const UNREADABLE = expect.stringContaining('cannot read its image');

let api: AccessApi;
/** The only credentials that the registries accept. */
let validAuth: string;

function stack(registry: string, fields: object = {}) {
  const Image = `${registry}/app@sha256:${'1'.repeat(64)}`;
  // The test's engine cannot pull the image, so a replica would fail the deployment.
  const Spec = { ...stackService('shop_web', { Image }), Mode: { Replicated: { Replicas: 0 } } };
  return { Services: [{ Spec, ...fields }] };
}

const warningsOf = async (body: object) => (await api.root('POST', `${SHOP}/deploy?dry-run=true`, body)).Warnings;

beforeEach(async () => {
  validAuth = 'login';
  api = await startAccessApi(undefined, {
    registries: { verifyLogin: async () => undefined, runCredentialHelper: () => expect.unreachable() },
    imageCopies: () => ({
      async settingsOf(_image, credentials) {
        if (credentials?.RegistryAuth !== validAuth) throw new Error('denied');
        return { volumes: [] };
      },
      changedPaths: () => expect.unreachable(),
      addLayer: () => expect.unreachable(),
      addImages: () => expect.unreachable(),
      exportImage: () => expect.unreachable(),
      importImage: () => expect.unreachable(),
      findBase: () => expect.unreachable(),
      loadBase: () => expect.unreachable(),
      replicate: () => expect.unreachable(),
    }),
  });
  await api.root('POST', `${SHOP}/deploy`, stack('ghcr.io', { RegistryAuth: 'login' }));
  while (isInProgress((await api.root('GET', `${SHOP}/deployment`)).Revision.State)) {
    api.clock.advance(1_000);
    await nextTurn();
  }
  expect((await api.root('GET', `${SHOP}/deployment`)).Revision.Failure).toBeUndefined();
});
afterEach(() => api.stop());

test('reads an image with the credentials that its service has kept', async () => {
  expect(await warningsOf(stack('ghcr.io'))).toEqual([]);
});

test('does not send those credentials to another registry', async () => {
  expect(await warningsOf(stack('quay.io'))).toContainEqual(UNREADABLE);
});

test("uses the cluster's login if the credentials of a service have expired", async () => {
  validAuth = registryCredentialsOf('ghcr.io', { username: 'robot', password: 'secret' }).RegistryAuth;
  expect(await warningsOf(stack('ghcr.io'))).toEqual([UNREADABLE]);
  await api.root('POST', '/ruche/v1/registries', { Registry: 'ghcr.io', Username: 'robot', Password: 'secret' });
  expect(await warningsOf(stack('ghcr.io'))).toEqual([]);
  expect(await warningsOf(stack('ghcr.io', { RegistryAuth: 'login' }))).toEqual([]);
});
