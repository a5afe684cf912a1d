import { Unpackr } from 'msgpackr';
import { messageOf } from '../../base/index.ts';
import { rpcError } from '../errors.ts';

// A few bytes may name the same value many times: whoever walks over it would never come to an end.
const unpackr = new Unpackr({ useRecords: false, copyBuffers: true, structuredClone: false });
// Nor may they define records, for each of which a function is compiled: a second of processor time for half a megabyte.
Object.assign(unpackr, { structures: Object.freeze([]) });

/** Reads msgpack that another machine wrote, whoever it is, in time that grows with its length alone. Throws `message-malformed`. */
export function unpack(body: Uint8Array): unknown {
  try {
    return unpackr.unpack(body);
  } catch (cause) {
    throw rpcError('message-malformed', { at: 'message', problem: `can't be read: ${messageOf(cause)}`, cause });
  }
}
