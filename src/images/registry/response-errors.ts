import type { RucheError } from '../../base/index.ts';
import { imageError } from '../errors.ts';
import { familiarName, familiarRepository, type Reference } from '../reference.ts';
import { type HttpResponse, readSmallBody, redactUrl } from './transport.ts';

/** Maximum length of a registry error message to pass on to the user. */
const MAX_MESSAGE_CHARACTERS = 1000;

/** Docker's access-denied message, used when the registry does not provide one. */
const ACCESS_DENIED = 'requested access to the resource is denied';

/** Converts an unsuccessful response to an error that includes the registry's message. */
export async function errorFromResponse(
  response: HttpResponse,
  url: string,
  reference: Reference,
): Promise<RucheError> {
  const body = await readSmallBody(response, url);
  const reason = response.isFromRegistry ? formatErrorDetail(body) : '';
  const { status } = response;
  if (status === 429) return imageError('registry-rate-limited', { reason: rateLimitMessage(reason, response) });
  if (status === 401) {
    // A registry reports an authenticated client without access only in this header (RFC 6750, section 3.1).
    const isInsufficientScope = /\berror="insufficient_scope"/.test(response.headers.get('www-authenticate') ?? '');
    return accessDeniedError(
      reference,
      isInsufficientScope ? `denied: ${ACCESS_DENIED}` : reason || 'unauthorized: authentication required',
    );
  }
  if (status === 403) return accessDeniedError(reference, reason || `denied: ${ACCESS_DENIED}`);
  if (status === 404) {
    if (/NAME_UNKNOWN/i.test(reason) || /^name unknown/i.test(reason)) return accessDeniedError(reference, reason, 404);
    return imageError('registry-manifest-unknown', {
      name: familiarName(reference),
      reason: reason || 'manifest unknown',
    });
  }
  return imageError('registry-failed', { url: redactUrl(url), status, reason: reason || 'no reason given' });
}

/**
 * Converts a token server's denial of access to a repository to an error.
 *
 * An anonymous client has no credentials that could be wrong, so it gets "access denied" instead of status 401. A 401
 * would make clients prompt for a password, even in scripts.
 */
export function errorFromTokenDenial(
  { status, detail }: { readonly status: 401 | 403; readonly detail: RegistryErrorDetail },
  { reference, isAnonymous }: { readonly reference: Reference; readonly isAnonymous: boolean },
): RucheError {
  const message = detail.message.slice(0, MAX_MESSAGE_CHARACTERS);
  if (status === 401 && !isAnonymous) {
    return imageError('registry-unauthorized', { reason: message || 'incorrect username or password' });
  }
  return accessDeniedError(reference, `denied: ${status === 403 && message !== '' ? message : ACCESS_DENIED}`);
}

/** `status` records whether the registry meant forbidden or not found, which `inspectDistribution` needs to know. */
function accessDeniedError(reference: Reference, reason: string, status: 403 | 404 = 403): RucheError {
  return imageError('registry-denied', { repository: familiarRepository(reference), reason, status });
}

/** An error reported by a registry or its token server. The fields are empty if the response did not include them. */
export interface RegistryErrorDetail {
  /** An error code from the distribution specification, such as `DENIED` or `UNAUTHORIZED`. */
  readonly code: string;
  readonly message: string;
}

/**
 * Parses the first error in a body. Token servers may use `details`. A body in any other format yields no message,
 * because a user can name a server that is not a registry, and must not learn what it responds.
 */
export function parseErrorDetail(body: string): RegistryErrorDetail {
  let document: unknown;
  try {
    document = JSON.parse(body);
  } catch {
    return { code: '', message: '' };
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

/** Formats the error as `code: message` with the code in lowercase, as the Docker client does. */
function formatErrorDetail(body: string): string {
  const { code, message } = parseErrorDetail(body);
  return [code.toLowerCase().replaceAll('_', ' '), message]
    .filter((part) => part !== '')
    .join(': ')
    .slice(0, MAX_MESSAGE_CHARACTERS);
}

function rateLimitMessage(reason: string, response: HttpResponse): string {
  const text = reason.replace(/^too ?many ?requests: /, '') || 'too many requests';
  const retryAfter = response.headers.get('retry-after');
  return retryAfter !== undefined && /^\d{1,6}$/.test(retryAfter) ? `${text} (retry after ${retryAfter} s)` : text;
}
