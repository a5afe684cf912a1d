import { Packr } from 'msgpackr';
import { type ErrorCode, type ErrorFacts, errorRegistry, messageOf, Refusal, Unavailable } from '../../base/index.ts';
import { unpack } from './unpack.ts';

// refusal: | msgpack map: code, facts, text, isOutage |
// Facts travel so that each side words the error from its own registry; the text serves a reader that does not know the code.

/** Texts for people; the rest is cut. */
const MAX_TEXT_CHARACTERS = 4_096;
/** A reset must pass where nothing else does. */
const MAX_REFUSAL_BYTES = 16 * 1024;

const packr = new Packr({ useRecords: false });

/** The bytes of an error. What was no refusal is a bug here: the other side learns only that there was one. */
export function encodeRefusal(error: unknown): Uint8Array {
  const refusal = error instanceof Refusal ? error : new Unavailable('call-failed');
  const { code, facts } = refusal;
  const isOutage = refusal instanceof Unavailable;
  const text = refusal.message.slice(0, MAX_TEXT_CHARACTERS);
  const bytes = packr.pack({ code, facts: plainFacts(facts), text, isOutage });
  return bytes.byteLength <= MAX_REFUSAL_BYTES
    ? bytes
    : packr.pack({ code: 'call-refused', facts: {}, text, isOutage });
}

/** The error that the other side sent. Never throws: bytes that are none are an error too. */
export function decodeRefusal(bytes: Uint8Array): Refusal {
  let read: unknown;
  try {
    read = bytes.byteLength <= MAX_REFUSAL_BYTES ? unpack(bytes) : undefined;
  } catch (cause) {
    return new Refusal('call-refused', { text: `its answer can't be read: ${messageOf(cause)}`, cause });
  }
  const { code, facts, text, isOutage } = isRecord(read) ? read : {};
  const Kind = isOutage === true ? Unavailable : Refusal;
  const words = typeof text === 'string' ? text.slice(0, MAX_TEXT_CHARACTERS) : 'it gave no reason';
  if (!isKnown(code)) return new Kind('call-refused', { text: words });
  try {
    return new Kind(code, isRecord(facts) ? facts : {});
  } catch (cause) {
    // The registry's text did not expect these facts: a newer version's, or somebody plays.
    return new Kind('call-refused', { text: words, cause });
  }
}

/** Without causes and objects: those are for the log where they happened. */
function plainFacts(facts: ErrorFacts): ErrorFacts {
  const kept = Object.entries(facts).filter(([, value]) => ['string', 'number', 'boolean'].includes(typeof value));
  return Object.fromEntries(kept);
}

function isKnown(code: unknown): code is ErrorCode {
  return typeof code === 'string' && Object.hasOwn(errorRegistry, code);
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
