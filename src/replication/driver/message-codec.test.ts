import { expect, test } from 'vitest';
import { raftError } from '../../raft/index.ts';
import { decodeMessage, encodeMessage, type MemberMessage } from './message-codec.ts';

const envelope = { from: 'n1', to: 'n2', term: 7 };
const bytes = Buffer.of(1, 2, 3);
const configuration = { voters: ['n1'], learners: ['n2'], outgoingVoters: [] };

const messages: readonly MemberMessage[] = [
  { ...envelope, kind: 'pre-vote', lastIndex: 3, lastTerm: 2 },
  { ...envelope, kind: 'pre-vote-response', isGranted: true, removedAt: 0 },
  { ...envelope, kind: 'vote', lastIndex: 3, lastTerm: 2, isTransfer: false },
  { ...envelope, kind: 'vote-response', isGranted: false },
  {
    ...envelope,
    kind: 'append',
    previousIndex: 2 ** 40,
    previousTerm: 6,
    entries: [
      { index: 2 ** 40 + 1, term: 7, kind: 'command', bytes },
      { index: 2 ** 40 + 2, term: 7, kind: 'no-op', bytes: Buffer.alloc(0) },
    ],
    commit: 9,
    needsResponse: true,
  },
  { ...envelope, kind: 'append-response', match: 4 },
  { ...envelope, kind: 'append-rejection', previousIndex: 4, hintIndex: 3, hintTerm: 2 },
  { ...envelope, kind: 'heartbeat', commit: 4, round: 2 },
  { ...envelope, kind: 'heartbeat-response', round: 2 },
  { ...envelope, kind: 'read', requestId: 2 ** 52 },
  { ...envelope, kind: 'read-response', requestId: 2 ** 52, index: 4 },
  { ...envelope, kind: 'timeout-now' },
  { ...envelope, kind: 'chunk', snapshot: { index: 8, term: 3, configuration }, number: 0, bytes, isLast: true },
  { ...envelope, kind: 'chunk-response', index: 8, next: 1, isGap: false },
];

test.each(messages.map((message) => [message.kind, message] as const))('%s round-trips', (_kind, message) => {
  expect(decodeMessage(encodeMessage(message), 'n1', 'n2')).toEqual(message);
});

test('proposals and their responses round-trip, including the error message of a rejection', () => {
  for (const message of [
    { kind: 'propose', incarnation: 1, requestId: 2, command: bytes },
    { kind: 'proposed', incarnation: 1, requestId: 2, index: 5, term: 7 },
  ] as const)
    expect(decodeMessage(encodeMessage(message), 'n1', 'n2')).toMatchObject(message);
  const error = raftError('leadership-transferring', { to: 'n3', cause: new Error('not sent') });
  const decoded = decodeMessage(encodeMessage({ kind: 'rejected', incarnation: 1, requestId: 2, error }), 'n1', 'n2');
  expect(decoded).toMatchObject({ error: { code: 'leadership-transferring', message: error.message } });
});

test('rejects unknown versions and truncated or malformed messages', () => {
  const valid = encodeMessage({ ...envelope, kind: 'heartbeat', commit: 4, round: 2 });
  expect(() => decodeMessage(Uint8Array.of(2, ...valid.subarray(1)), 'n1', 'n2')).toThrow(/version|format/i);
  for (let length = 0; length < valid.length; length++)
    expect(() => decodeMessage(valid.subarray(0, length), 'n1', 'n2')).toThrow();
  for (const malformed of [[1, 99, []], [], 'text', [7, [1, 2]], [7, [1, -2, 3]], [7, [1, 'two', 3]]]) {
    const encoded = Uint8Array.of(1, ...new TextEncoder().encode(JSON.stringify(malformed)));
    expect(() => decodeMessage(encoded, 'n1', 'n2')).toThrow(expect.objectContaining({ code: 'message-malformed' }));
  }
});
