import type { RucheError } from '../../../../base/index.ts';
import { imageError } from '../errors.ts';
import { familiarName, familiarRepository, type Reference } from '../reference.ts';
import { type HttpAnswer, shownUrl, smallBody } from './transport.ts';

/** A refusal that is longer is no text for people. */
const MAX_WORDS_CHARACTERS = 1000;

/** Docker's words for who may not, where the registry has none of its own. */
const ACCESS_DENIED = 'requested access to the resource is denied';

/** The error behind an answer that is none of success, with the registry's own words. */
export async function errorOf(answer: HttpAnswer, url: string, reference: Reference): Promise<RucheError> {
  const why = registryWords(await smallBody(answer, url));
  const { status } = answer;
  if (status === 429) return imageError('registry-rate-limited', { why: rateLimit(why, answer) });
  if (status === 401) {
    // A registry that knows who asks and keeps it to itself says so in the header alone (RFC 6750, 3.1).
    const isKnown = /\berror="insufficient_scope"/.test(answer.headers.get('www-authenticate') ?? '');
    return denied(reference, isKnown ? `denied: ${ACCESS_DENIED}` : why || 'unauthorized: authentication required');
  }
  if (status === 403) return denied(reference, why || `denied: ${ACCESS_DENIED}`);
  if (status === 404) {
    if (/NAME_UNKNOWN/i.test(why) || /^name unknown/i.test(why)) return denied(reference, why, 404);
    return imageError('registry-manifest-unknown', { name: familiarName(reference), why: why || 'manifest unknown' });
  }
  return imageError('registry-failed', { url: shownUrl(url), status, why: why || 'no reason given' });
}

/**
 * The error behind a token server's refusal of a repository. Of one who gave no credentials none can be wrong: that the repository
 * may need some is said without status 401, at which clients ask for a password, in scripts too.
 */
export function errorOfTokenRefusal(
  { status, words }: { readonly status: 401 | 403; readonly words: RegistryWords },
  { reference, isAnonymous }: { readonly reference: Reference; readonly isAnonymous: boolean },
): RucheError {
  const message = words.message.slice(0, MAX_WORDS_CHARACTERS);
  if (status === 401 && !isAnonymous) {
    return imageError('registry-unauthorized', { why: message || 'incorrect username or password' });
  }
  return denied(reference, `denied: ${status === 403 && message !== '' ? message : ACCESS_DENIED}`);
}

/** `status`: what the registry meant, for those who only ask: may not, or is not there. */
function denied(reference: Reference, why: string, status: 403 | 404 = 403): RucheError {
  return imageError('registry-denied', { repository: familiarRepository(reference), why, status });
}

/** Why a registry or its token server refuses, in its own words; empty where it says nothing. */
export interface RegistryWords {
  /** As in the distribution specification: `DENIED`, `UNAUTHORIZED`, …; empty where there is none. */
  readonly code: string;
  readonly message: string;
}

/** The first error of an answer's body. Token servers also write their words into `details`; proxies and stores send pages. */
export function wordsOf(body: string): RegistryWords {
  let document: unknown;
  try {
    document = JSON.parse(body);
  } catch {
    // Of pages and plain text the first line serves.
    return { code: '', message: body.trim().split('\n')[0]?.slice(0, 200) ?? '' };
  }
  if (typeof document !== 'object' || document === null) return { code: '', message: '' };
  if ('details' in document && typeof document.details === 'string') return { code: '', message: document.details };
  const first: unknown = 'errors' in document && Array.isArray(document.errors) ? document.errors[0] : undefined;
  if (typeof first !== 'object' || first === null) return { code: '', message: '' };
  return {
    code: 'code' in first && typeof first.code === 'string' ? first.code : '',
    message: 'message' in first && typeof first.message === 'string' ? first.message : '',
  };
}

/** `code: message`, as Docker's client writes it; the code's words in lower case. */
function registryWords(body: string): string {
  const { code, message } = wordsOf(body);
  return [code.toLowerCase().replaceAll('_', ' '), message]
    .filter((part) => part !== '')
    .join(': ')
    .slice(0, MAX_WORDS_CHARACTERS);
}

function rateLimit(why: string, answer: HttpAnswer): string {
  const text = why.replace(/^too ?many ?requests: /, '') || 'too many requests';
  const after = answer.headers.get('retry-after');
  return after !== undefined && /^\d{1,6}$/.test(after) ? `${text} (the registry asks to wait ${after} s)` : text;
}
