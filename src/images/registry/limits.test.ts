// The limits of public registries. Docker Hub counts and refuses only the GET of a manifest, and others refuse any request when busy.
import { randomUUID } from 'node:crypto';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { member } from '../../../test/support/images/archive.ts';
import { LINUX, sendRegistryError, TestRegistry } from '../../../test/support/images/registry.ts';
import { buildLayer, neverAborted, type TestStore, testStore } from '../../../test/support/images/store.ts';
import type { Images } from '../images.ts';
import { MAX_RETRY_WAIT_MS } from './retries.ts';

let registry: TestRegistry;
let store: TestStore;
let images: Images;

beforeEach(async () => {
  registry = await TestRegistry.start();
  store = await testStore();
  images = await store.open();
});
afterEach(async () => {
  await images.close();
  await registry.stop();
  await store.remove();
});

const options = { signal: neverAborted };
const name = () => `${registry.host}/app:v1`;
const publish = () => registry.addImage('v1', [buildLayer([member('a')])], LINUX, { Cmd: [randomUUID()] });
const countedRequests = () =>
  registry.requests.filter(({ method, path }) => method === 'GET' && /manifests/.test(path));

function refuseNext(statuses: number[], retryAfter?: string) {
  registry.intercept = (_request, response) => {
    const status = statuses.shift();
    if (status === undefined) return false;
    if (retryAfter !== undefined) response.setHeader('retry-after', retryAfter);
    return sendRegistryError(response, status, 'TOOMANYREQUESTS', 'Rate exceeded');
  };
}

test('resolves a tag without a counted request, and notices that it has moved', async () => {
  for (const _ of [1, 2]) {
    const { digest } = publish();
    expect(await images.registryDigest(name(), options)).toBe(digest);
  }
  expect(countedRequests()).toEqual([]);
});

test('fetches a manifest once for lookups and pulls', async () => {
  const { digest } = publish();
  await images.distribution(name(), options);
  await images.pull(`${name()}@${digest}`, options);
  await images.pull(name(), options);
  expect(countedRequests()).toHaveLength(1);
});

test('gives no cached manifest to a client that the registry refuses', async () => {
  const { digest } = publish();
  await images.distribution(name(), options);
  registry.intercept = (_request, response) => sendRegistryError(response, 403, 'DENIED', 'private');
  for (const reference of [name(), `${name()}@${digest}`])
    await expect(images.distribution(reference, options)).rejects.toThrow('private');
});

test('resolves a tag in a registry that does not support HEAD', async () => {
  const { digest } = publish();
  registry.intercept = ({ method }, response) => method === 'HEAD' && sendRegistryError(response, 405, '', '');
  expect(await images.registryDigest(name(), options)).toBe(digest);
});

test('retries after a few temporary errors', async () => {
  const { digest } = publish();
  const refusals = fc.array(fc.constantFrom(408, 429, 500, 502, 503, 504), { maxLength: 3 });
  const property = fc.property(refusals, async (statuses) => {
    refuseNext([...statuses]);
    expect(await images.registryDigest(name(), options)).toBe(digest);
  });
  await fc.assert(property, { numRuns: 15 });
  expect(countedRequests()).toEqual([]);
});

test('waits as long as the registry asks', async () => {
  publish();
  refuseNext([429], '7');
  await images.registryDigest(name(), options);
  expect(store.clock.waits[0]).toBeGreaterThanOrEqual(7_000);
});

test("reports the registry's message at once if it asks for a longer wait than there is time for", async () => {
  refuseNext([429, 429], String(MAX_RETRY_WAIT_MS));
  await expect(images.registryDigest(name(), options)).rejects.toThrow('Rate exceeded');
  expect(store.clock.waits).toEqual([]);
});
