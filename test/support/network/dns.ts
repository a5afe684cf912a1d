import { type Answer, decode, encode, type RecordType } from 'dns-packet';
import type { Resolver } from '../../../src/network/dns/resolver.ts';

/**
 * Returns a function that queries a resolver as a task would and decodes the response with an independent DNS library.
 * The function returns the records, or a string that describes why there are none.
 */
export function createLookup(resolver: Resolver, { keepsOrder = false } = {}) {
  return (client: string, name: string, type: RecordType = 'A'): readonly string[] | string => {
    const query = encode({ type: 'query', id: 7, flags: 256, questions: [{ type, name }] });
    const response = resolver.resolve(query, client, true);
    if (response === undefined) return 'no answer';
    if (response instanceof Promise) return 'forwarded upstream';
    const { answers = [], rcode, id, questions } = decode(response) as ReturnType<typeof decode> & { rcode: string };
    if (id !== 7 || questions?.[0]?.name !== name) throw new Error('the DNS response does not match the query');
    if (rcode !== 'NOERROR') return rcode;
    const records = answers.map(formatRecord);
    // Sort the records, because each response starts with a different one.
    return keepsOrder ? records : records.sort();
  };
}

function formatRecord(answer: Answer): string {
  if (answer.type === 'SRV') return `${answer.data.target}:${answer.data.port}`;
  return 'data' in answer ? String(answer.data) : '';
}
