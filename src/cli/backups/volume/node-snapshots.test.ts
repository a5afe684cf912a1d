import { expect, onTestFinished, test, vi } from 'vitest';
import { serveJson } from '../../../../test/support/json-server.ts';
import type { Node } from '../../../model/index.ts';
import { confirmSnapshotLoss } from './node-snapshots.ts';

const node = { ID: 'n1', Spec: {}, Description: { Hostname: 'node1' } } as Node;
const snapshot = (Volume: string, Local: object, NodeID = 'n1') => ({
  Volume,
  NodeID,
  Time: '2030-01-01T00:00:00Z',
  Local,
});

async function warningsFor(Snapshots: readonly object[], Missing: readonly object[] = []): Promise<string> {
  const daemon = await serveJson(() => ({ Snapshots, Missing }));
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  await confirmSnapshotLoss(daemon, node, { yes: true });
  return write.mock.calls.map(([text]) => text).join('');
}

test('names the history and the trash that leave with a node', async () => {
  const output = await warningsFor([
    snapshot('shop_db', { Reason: 'automatic' }),
    snapshot('blog_db', { Reason: 'removed', TrashedAt: '2030-01-01T00:00:00Z' }),
  ]);
  expect(output).toContain('the snapshots of shop_db on node1, back to 2030-01-01T00:00:00Z, are lost with it');
  expect(output).toContain('the trash on node1 is lost with it, and has data of blog_db');
});

test("does not warn about a standby's copy, or about the snapshots of other nodes", async () => {
  const snapshots = [snapshot('shop_db', { IsStandbyCopy: true }), snapshot('shop_db', { Reason: 'automatic' }, 'n2')];
  expect(await warningsFor(snapshots)).toBe('');
});

test('warns about a node that cannot list its snapshots', async () => {
  expect(await warningsFor([], [{ NodeID: 'n1' }])).toContain('any snapshots and trash on node1 are lost with it');
});
