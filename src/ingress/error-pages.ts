// The responses that the proxy sends in place of a task. Each is a file with a complete HTTP response.
import { STATUS_CODES } from 'node:http';
import { PAGE_PLACEHOLDER } from '../model/index.ts';

interface Page {
  readonly status: number;
  readonly title: string;
  readonly message: string;
  readonly headers?: readonly string[];
}

/** HAProxy selects these by their status. */
const standardPages = {
  'bad-request': {
    status: 400,
    title: 'Bad request',
    message: 'The request is invalid, or its headers are too large.',
  },
  unauthorized: { status: 401, title: 'Password required', message: 'This page needs a user name and a password.' },
  forbidden: { status: 403, title: 'Access denied', message: 'This page is not available from your address.' },
  'internal-error': { status: 500, title: 'Internal error', message: 'The proxy could not process the request.' },
  'bad-gateway': { status: 502, title: 'Bad gateway', message: 'The application sent no valid response.' },
  unavailable: {
    status: 503,
    title: 'Service unavailable',
    message: 'The application is not available. Try again in a moment.',
  },
  timeout: { status: 504, title: 'Gateway timeout', message: 'The application did not respond in time.' },
} satisfies Record<string, Page>;

const pages = {
  ...standardPages,
  'invalid-path': { status: 400, title: 'Bad request', message: 'The path is invalid.' },
  'no-route': { status: 404, title: 'Not found', message: 'No route matches this host name and path.' },
  'length-required': {
    status: 411,
    title: 'Length required',
    message: 'This site accepts a large upload only with a Content-Length header.',
  },
  'too-large': { status: 413, title: 'Upload too large', message: 'The request is larger than this site allows.' },
  'too-many-requests': { status: 429, title: 'Too many requests', message: 'Wait a moment, and try again.' },
  'auth-unavailable': {
    status: 503,
    title: 'Service unavailable',
    message: 'The sign-in service is not available. Try again in a moment.',
  },
  maintenance: {
    status: 503,
    title: 'Down for maintenance',
    message: 'This site will be back soon.',
    headers: ['Retry-After: 60'],
  },
} satisfies Record<string, Page>;

const DEFAULT_TEMPLATE = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{{title}}</title>
<style>
  body { margin: 30vh auto 0; padding: 0 1.5rem; max-width: 32rem; font: 1.1rem/1.5 system-ui, sans-serif }
  h1, p { margin: 0.25rem 0 }
  small { opacity: 0.7 }
</style>
<main>
  <small>Status {{status}}</small>
  <h1>{{title}}</h1>
  <p>{{message}}</p>
</main>
</html>
`;

export const pageFile = (name: string): string => `${name}.http`;

/** The lines of the `defaults` section that replace HAProxy's own pages. */
export const errorFileLines = Object.entries(standardPages).map(
  ([name, { status }]) => `errorfile ${status} ${pageFile(name)}`,
);

/** Returns a rule that responds with a page. A condition can follow it. */
export function respondWithPage(name: keyof typeof pages): string {
  return `http-request return status ${pages[name].status} errorfile ${pageFile(name)}`;
}

/** Returns the path and the content of each page. No part of a request appears in them. */
export function renderErrorPages(template = DEFAULT_TEMPLATE): ReadonlyArray<readonly [string, string]> {
  return Object.entries<Page>(pages).map(([name, page]) => {
    const body = template.replaceAll(PAGE_PLACEHOLDER, (_, field: keyof Page) => String(page[field]));
    const head = [
      `HTTP/1.1 ${page.status} ${STATUS_CODES[page.status]}`,
      'Content-Type: text/html; charset=utf-8',
      `Content-Length: ${Buffer.byteLength(body)}`,
      'Cache-Control: no-store',
      ...(page.headers ?? []),
    ];
    return [pageFile(name), [...head, '', body].join('\r\n')];
  });
}
