import { expect, test } from 'vitest';
import type { NodeId } from '../../model/index.ts';
import type { Peers } from '../../rpc/index.ts';
import { isFormerManager } from './former-manager.ts';

const responses = {
  confirms: () => Promise.resolve({ isManager: true }),
  objects: () => Promise.resolve({ isManager: false }),
  fails: () => Promise.reject(new Error('unreachable')),
  hangs: () => new Promise(() => undefined),
};

test.for<[ReadonlyArray<keyof typeof responses>, boolean]>([
  [[], false],
  [['objects'], false],
  [['objects', 'objects'], true],
  [['objects', 'fails'], false],
  [['fails', 'fails'], false],
  [['hangs', 'confirms'], false],
  [['objects', 'hangs', 'objects', 'objects'], true],
  [['objects', 'objects', 'confirms', 'confirms'], false],
])(
  'decides by a majority, without waiting for the rest, if the other managers respond with %j',
  async ([others, expected]) => {
    const call = (target: NodeId) => responses[others[Number(target)] ?? expect.unreachable()]();
    const peers = { call, closeWhenIdle: () => undefined } as unknown as Peers;
    const managers = ['suspect', ...others.keys()].map(String) as NodeId[];
    expect(await isFormerManager(peers, 'suspect' as NodeId, managers, new AbortController().signal)).toBe(expected);
  },
);
