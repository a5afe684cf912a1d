import { expect, onTestFinished, test, vi } from 'vitest';
import { serveJson } from '../../../../test/support/json-server.ts';
import { removeStack } from './remove.ts';

const TIME = '2030-01-01T00:00:00Z';

/** Removes a stack that has one volume, against a daemon on which the removal ends with `outcome`. */
async function removeWithVolumes(outcome: object, overrides: object = {}) {
  const Revision = { Number: 2, Origin: 'removal', Notes: [], CreatedAt: TIME, ...outcome };
  const responses: Record<string, unknown> = {
    'DELETE /stacks/shop': { Revision: 2 },
    'GET /stacks/shop/deployment': { Revision, Services: [], Rollback: [], URLs: [] },
    'GET /volume-records': [{ Name: 'shop_data', NodeID: 'n1', Hostname: 'node1', Stack: 'shop' }],
    'GET /volumes': { Volumes: [], Missing: [] },
    'GET /local-snapshots': { Snapshots: [], Missing: [] },
    'GET /trashed-stacks': [],
    'GET /networks': [],
    'GET /operations': [],
    ...overrides,
  };
  const deletions: string[] = [];
  const daemon = await serveJson(({ method, url = '' }, response) => {
    const path = new URL(url, 'http://daemon').pathname.replace(/^.*\/v1[.\d]*/, '');
    if (method === 'DELETE') deletions.push(url.includes('dry-run=true') ? 'a dry run' : path);
    const body = responses[`${method} ${path}`];
    if (body === undefined) response.statusCode = 404;
    return body ?? { message: 'not found' };
  });
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  onTestFinished(() => {
    write.mockRestore();
    process.exitCode = undefined;
  });
  await removeStack(daemon, 'shop', { volumes: true, yes: true });
  return { deletions, output: write.mock.calls.map(([text]) => text).join('') };
}

test('removes a stack and its volumes with one request', async () => {
  const { deletions, output } = await removeWithVolumes({ State: 'succeeded' });
  expect(deletions).toEqual(['a dry run', '/stacks/shop']);
  expect(output).toContain('Removed the volume shop_data on node1.\nThe stack shop is removed.');
  expect(process.exitCode).toBeUndefined();
});

test('does not report a volume as removed that its node still has', async () => {
  const Volumes = [{ Name: 'shop_data', NodeID: 'n1', Services: ['blog_db'] }];
  const { output } = await removeWithVolumes({ State: 'succeeded' }, { 'GET /volumes': { Volumes, Missing: [] } });
  expect(output).toContain('The volume shop_data stays on node1, because it is used by blog_db.');
  expect(output).not.toContain('Removed the volume');
});

test('keeps the volumes and reports no success if the removal of the stack fails', async () => {
  const { deletions, output } = await removeWithVolumes({ State: 'failed', Failure: { Message: 'it timed out' } });
  expect(deletions).toEqual(['a dry run', '/stacks/shop']);
  expect(output).toContain('failed: it timed out');
  expect(output).not.toContain('is removed');
  expect(process.exitCode).toBe(1);
});

test('removes nothing through a manager that would leave the volumes', async () => {
  await expect(removeWithVolumes({}, { 'GET /operations': undefined })).rejects.toMatchObject({
    code: 'daemon-too-old',
  });
});

test('names the command that undoes a removal if the volumes of a node remain', async () => {
  const Revision = { Number: 2, Origin: 'removal', State: 'succeeded', Notes: [], CreatedAt: TIME };
  const status = { Revision, Services: [], Rollback: [], URLs: [], VolumeProblems: ['node1 (the node is down)'] };
  const removal = removeWithVolumes({}, { 'GET /stacks/shop/deployment': status });
  await expect(removal).rejects.toThrow(/may remain:\s+node1 .*run: ruche restore shop --from-trash/s);
});

test('recommends a purge only of verified volumes whose names no other stack has in the trash', async () => {
  const copy = (Volume: string, Stack: string) => ({ Volume, Stack, Local: { TrashedAt: TIME } });
  const Snapshots = [copy('shop_data', 'shop'), copy('shop_eu_data', 'shop'), copy('shop_eu_data', 'shop_eu')];
  const trash = { Snapshots, Unverified: [copy('keys', 'shop')], Missing: [] };
  const { output } = await removeWithVolumes({ State: 'succeeded' }, { 'GET /local-snapshots': trash });
  expect(output).toContain('ruche volume rm --purge shop_data\n');
});
