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
    wantsAnswer: true,
  },
  { ...envelope, kind: 'append-response', match: 4 },
  { ...envelope, kind: 'append-rejection', previousIndex: 4, hintIndex: 3, hintTerm: 2 },
  { ...envelope, kind: 'heartbeat', commit: 4, round: 2 },
  { ...envelope, kind: 'heartbeat-response', round: 2 },
  { ...envelope, kind: 'read', ticket: 2 ** 52 },
  { ...envelope, kind: 'read-response', ticket: 2 ** 52, index: 4 },
  { ...envelope, kind: 'elect' },
  { ...envelope, kind: 'chunk', snapshot: { index: 8, term: 3, configuration }, number: 0, bytes, isLast: true },
  { ...envelope, kind: 'chunk-response', index: 8, next: 1, isGap: false },
];

test.each(messages.map((message) => [message.kind, message] as const))('%s comes as it went', (_kind, message) => {
  expect(decodeMessage(encodeMessage(message), 'n1', 'n2')).toEqual(message);
});

test('a proposal and its answers do too, the refusal with its text', () => {
  for (const message of [
    { kind: 'propose', life: 1, ticket: 2, command: bytes },
    { kind: 'proposed', life: 1, ticket: 2, index: 5, term: 7 },
  ] as const)
    expect(decodeMessage(encodeMessage(message), 'n1', 'n2')).toMatchObject(message);
  const error = raftError('leadership-moving', { to: 'n3', cause: new Error('not sent') });
  const told = decodeMessage(encodeMessage({ kind: 'refused', life: 1, ticket: 2, error }), 'n1', 'n2');
  expect(told).toMatchObject({ error: { code: 'leadership-moving', message: error.message } });
});

test('whatever else comes is refused, and never taken for a message', () => {
  const whole = encodeMessage({ ...envelope, kind: 'heartbeat', commit: 4, round: 2 });
  expect(() => decodeMessage(Uint8Array.of(2, ...whole.subarray(1)), 'n1', 'n2')).toThrow(/version|format/i);
  for (let length = 0; length < whole.length; length++)
    expect(() => decodeMessage(whole.subarray(0, length), 'n1', 'n2')).toThrow();
  for (const wrong of [[1, 99, []], [], 'text', [7, [1, 2]], [7, [1, -2, 3]], [7, [1, 'two', 3]]]) {
    const encoded = Uint8Array.of(1, ...new TextEncoder().encode(JSON.stringify(wrong)));
    expect(() => decodeMessage(encoded, 'n1', 'n2')).toThrow(expect.objectContaining({ code: 'message-malformed' }));
  }
});
