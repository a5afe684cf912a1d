// What a probe sends, and how it parses the response. No text from the container leaves this file.
import type { ProbeRequest } from '../../../agent/index.ts';

const MAX_HEAD_BYTES = 16_384;
const INFORMATIONAL_RESPONSE = /^HTTP\/1\.[01] 1\d\d.*?\n\r?\n/s;
const FINAL_STATUS = /^HTTP\/1\.[01] ([2-5]\d\d)\s/;
const OTHER_FIRST_LINE = /^(?!HTTP\/1\.[01] 1)[^\n]*\n/;

/** The connection preface of HTTP/2 ends with a SETTINGS frame, and the server's starts with one (RFC 9113, section 3.4). */
const SETTINGS_FRAME = '\x04';
const FRAME_TYPE_OFFSET = 3;
const HTTP2_PREFACE = `PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0${SETTINGS_FRAME}\0\0\0\0\0`;

/** An HTTP status code, or what happened instead. */
export type Reply = number | 'connected' | 'invalid' | 'closed' | 'timeout';

export interface Exchange {
  readonly request: string;
  /** Gets all that has been received, as Latin-1 text. Returns `undefined` if it needs more. */
  readonly parse: (received: string) => Reply | undefined;
}

/** Returns `undefined` for a probe that only connects. */
export function exchangeOf({ target, origin }: ProbeRequest): Exchange | undefined {
  if (target.protocol === 'h2c') return { request: HTTP2_PREFACE, parse: parseHttp2 };
  if (target.protocol !== 'http') return undefined;
  const hostHeaders = origin
    ? [`Host: ${origin.Host}`, `X-Forwarded-Host: ${origin.Host}`, `X-Forwarded-Proto: ${origin.Scheme}`]
    : [`Host: localhost:${target.port}`];
  const prefixHeaders = origin?.Prefix === undefined ? [] : [`X-Forwarded-Prefix: ${origin.Prefix}`];
  const headers = [...hostHeaders, ...prefixHeaders, 'User-Agent: ruche-probe', 'Accept: */*', 'Connection: close'];
  return { request: `GET ${target.path} HTTP/1.1\r\n${headers.join('\r\n')}\r\n\r\n`, parse: parseHttp };
}

function parseHttp(received: string): Reply | undefined {
  let head = received;
  while (INFORMATIONAL_RESPONSE.test(head)) head = head.replace(INFORMATIONAL_RESPONSE, '');
  const status = FINAL_STATUS.exec(head)?.[1];
  if (status !== undefined) return Number(status);
  return received.length >= MAX_HEAD_BYTES || OTHER_FIRST_LINE.test(head) ? 'invalid' : undefined;
}

function parseHttp2(received: string): Reply | undefined {
  if (received.length <= FRAME_TYPE_OFFSET) return undefined;
  return received[FRAME_TYPE_OFFSET] === SETTINGS_FRAME ? 'connected' : 'invalid';
}
