import { type Answer, decode, encode, type RecordType } from 'dns-packet';
import type { Resolver } from '../../../src/network/dns/resolver.ts';

/** For tests: asks a resolver as a task does, and reads what comes as an independent reader of DNS does. Texts stand for what is no answer. */
export function asked(resolver: Resolver) {
  return (client: string, name: string, type: RecordType = 'A'): readonly string[] | string => {
    const query = encode({ type: 'query', id: 7, flags: 256, questions: [{ type, name }] });
    const answer = resolver.answer(query, client, true);
    if (answer === undefined) return 'no answer';
    if (answer instanceof Promise) return 'others are asked';
    const { answers = [], rcode, id, questions } = decode(answer) as ReturnType<typeof decode> & { rcode: string };
    if (id !== 7 || questions?.[0]?.name !== name) throw new Error('the answer to another question');
    // Each answer begins with another record.
    return rcode === 'NOERROR' ? answers.map(textOf).sort() : rcode;
  };
}

function textOf(answer: Answer): string {
  if (answer.type === 'SRV') return `${answer.data.target}:${answer.data.port}`;
  return 'data' in answer ? String(answer.data) : '';
}
