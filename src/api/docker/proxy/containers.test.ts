import { expect, test } from 'vitest';
import { NETWORK_OPTION } from '../../../engine/docker/index.ts';
import { TASK_ID_LABEL } from '../../../model/index.ts';
import { ClusterNetworkIds } from './cluster-network-ids.ts';
import { adaptContainerRead } from './containers.ts';

const [engineId, localId, clusterId] = ['a'.repeat(64), 'b'.repeat(64), 'z'.repeat(25)];
const networks = [{ Id: engineId, Labels: { [NETWORK_OPTION]: clusterId } }, { Id: localId }];
const containers = [
  { Id: 'task', Labels: { [TASK_ID_LABEL]: 't1' }, NetworkID: engineId },
  { Id: 'newer', Labels: {}, NetworkID: localId },
  { Id: 'older', Labels: null },
];

/** Returns the query that the engine receives and the containers that the client receives. */
async function list(filters: object, others: Record<string, string> = {}) {
  const query = new URLSearchParams({ ...others, filters: JSON.stringify(filters) }).toString();
  const networkIds = new ClusterNetworkIds({ call: async () => networks });
  const translation = { endpoint: 'GET /containers/json', client: 41, engine: 41 } as const;
  const read = await adaptContainerRead(translation, query, networkIds, new AbortController().signal);
  const listed: typeof containers = JSON.parse((await read?.rewrite(JSON.stringify(containers))) ?? '');
  return { sent: Object.fromEntries(new URLSearchParams(read?.query)), listed, ids: listed.map(({ Id }) => Id) };
}

test('applies is-task itself, because the engine does not know which containers are tasks', async () => {
  expect(await list({ 'is-task': ['true'] })).toMatchObject({ sent: { filters: '{}' }, ids: ['task'] });
  expect((await list({ 'is-task': { false: true } })).ids).toEqual(['newer', 'older']);
  await expect(list({ 'is-task': ['maybe'] })).rejects.toThrow("Invalid filter 'is-task=[maybe]'");
});

test('applies the limit after is-task', async () => {
  const { sent, ids } = await list({ 'is-task': ['false'] }, { limit: '1' });
  expect([sent, ids]).toEqual([{ all: '1', filters: '{}' }, ['newer']]);
});

test('translates the IDs of cluster networks in both directions', async () => {
  const { sent, listed } = await list({ network: ['zzzz'] });
  expect(JSON.parse(sent.filters ?? '')).toEqual({ network: ['zzzz', engineId] });
  expect(listed.map(({ NetworkID }) => NetworkID)).toEqual([clusterId, localId, undefined]);
});
