// The structured options of a route. Operators choose them, so each has a check that the proxy repeats on the parsed value.

import { portType } from './ingress-value-types.ts';
import type { LabelType } from './value-types.ts';

/** The proxy reserves room for this much in each buffer. */
export const MAX_RESPONSE_HEADER_BYTES = 4_096;
const MAX_RESPONSE_HEADERS = 20;

/** Replacing these would corrupt a response or its connection, or would remove the application's cookies. */
const RESERVED_HEADER =
  /^(content-(length|encoding|range)|transfer-encoding|(proxy-)?connection|keep-alive|upgrade|te|trailer|set-cookie)$/i;

export interface ResponseHeader {
  readonly Name: string;
  /** Any printable ASCII, so it must be escaped. An empty value removes the header. */
  readonly Value: string;
}

export function isValidHeader({ Name, Value }: ResponseHeader): boolean {
  return /^[A-Za-z][A-Za-z0-9-]{0,99}$/.test(Name) && !RESERVED_HEADER.test(Name) && /^[ -~]*$/.test(Value);
}

export const responseHeadersType: LabelType<readonly ResponseHeader[]> = {
  name: 'lines of NAME: VALUE',
  expected:
    `up to ${MAX_RESPONSE_HEADERS} lines such as "X-Frame-Options: DENY", with different names and ${MAX_RESPONSE_HEADER_BYTES} ASCII ` +
    'characters in total, and without Set-Cookie or headers of the transport such as Content-Length',
  parse(text) {
    if (text.length > MAX_RESPONSE_HEADER_BYTES) return undefined;
    const lines = text.split('\n').filter((line) => line.trim() !== '');
    const headers = lines.map((line) => {
      const [, Name = '', value = ''] = /^([^:]*):(.*)$/.exec(line.trim()) ?? [];
      return { Name, Value: value.trim() };
    });
    const areDistinct = new Set(headers.map(({ Name }) => Name.toLowerCase())).size === headers.length;
    return areDistinct && headers.length <= MAX_RESPONSE_HEADERS && headers.every(isValidHeader) ? headers : undefined;
  },
};

/** The length of each period of a rate limit, in seconds. */
export const ratePeriods = { s: 1, m: 60, h: 3_600 } as const;
const MAX_RATE = 1_000_000;

export interface RateLimit {
  readonly Requests: number;
  readonly Period: keyof typeof ratePeriods;
}

export function isValidRateLimit({ Requests, Period }: RateLimit): boolean {
  return Number.isInteger(Requests) && Requests > 0 && Requests <= MAX_RATE && Object.hasOwn(ratePeriods, Period);
}

export const rateLimitType: LabelType<RateLimit> = {
  name: 'COUNT/s, COUNT/m, COUNT/h',
  expected: `1 to ${MAX_RATE} requests per second, minute or hour, such as 20/s, 600/m or 5000/h`,
  parse(text) {
    const [, count, period] = /^(\d+)\/1?([smh])$/.exec(text) ?? [];
    const limit = { Requests: Number(count), Period: period as RateLimit['Period'] };
    return isValidRateLimit(limit) ? limit : undefined;
  },
};

/** Where the proxy asks whether a request may pass. */
export interface ForwardAuth {
  /** The name of a service in the same stack, with or without the stack's prefix. */
  readonly Service: string;
  readonly Port: number;
  /** It can have a query. */
  readonly Path: string;
}

export function isValidForwardAuth({ Service, Port, Path }: ForwardAuth): boolean {
  const isPath = /^\/[\w./~%?&=,:@+-]{0,500}$/.test(Path);
  return /^[\w.-]{1,63}$/.test(Service) && portType.parse(String(Port)) === Port && isPath;
}

export const forwardAuthType: LabelType<ForwardAuth> = {
  name: 'http://SERVICE:PORT/PATH',
  expected: 'the URL of a service in the same stack, such as http://auth:4180/oauth2/auth',
  parse(text) {
    const [, Service = '', port = '80', Path = '/'] = /^http:\/\/([^:/]+)(?::(\d+))?(\/.*)?$/.exec(text) ?? [];
    const auth = { Service, Port: Number(port), Path };
    return isValidForwardAuth(auth) ? auth : undefined;
  },
};

/**
 * Finds the route through which the proxy reaches an authentication service.
 *
 * @param stack The stack of the protected route, or an empty string.
 * @param routesOf Returns the routes of the service with a full name, and `undefined` unless it is in that stack.
 */
export function findAuthRoute<Candidate extends { readonly route: { readonly Port: number } }>(
  { Service, Port }: ForwardAuth,
  stack: string,
  routesOf: (name: string) => readonly Candidate[] | undefined,
): Candidate | undefined {
  const candidates = routesOf(`${stack}_${Service}`) ?? routesOf(Service);
  return candidates?.find(({ route }) => route.Port === Port);
}

/** Says what to do if `findAuthRoute` finds nothing. */
export function describeMissingAuth({ Service, Port }: ForwardAuth): string {
  return `forward authentication needs a service ${Service} in the same stack that has a route to port ${Port}: add that route, or correct the label`;
}
