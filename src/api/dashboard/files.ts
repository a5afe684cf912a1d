import { randomBytes } from 'node:crypto';
import { gunzipSync } from 'node:zlib';
import type { ApiResponse } from '../http/response.ts';
import { type Route, route } from '../http/route.ts';

/** The compiled dashboard. `assets` maps each file name, which contains a hash, to its gzipped content in base64. */
export interface DashboardBuild {
  readonly page: string;
  readonly assets: Readonly<Record<string, string>>;
}

/** Defined by the bundler, as the JSON of a `DashboardBuild`. Undefined when Ruche runs from source. */
declare const BUNDLED_DASHBOARD: string | undefined;
let build: DashboardBuild | undefined;
const contents = new Map<string, Buffer>();

const contentTypes: Readonly<Record<string, string>> = {
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  svg: 'image/svg+xml',
  woff2: 'font/woff2',
};

type FileResponse = Extract<ApiResponse, { kind: 'bytes' }>;

/** The files contain no cluster data, and the login page needs them, so these routes are public. */
export const dashboardRoutes: readonly Route[] = (['GET /', 'GET /ui', 'GET /ui/{path:.*}'] as const).map((endpoint) =>
  route(endpoint, 'session', 'read', (exchange) =>
    exchange.caller.kind === 'https'
      ? dashboardFile(exchange.target.path, exchange.header('accept-encoding'))
      : notFound('page not found'),
  ),
);

/**
 * Returns the response for `/` or for a path under `/ui`. Each path that is not an asset gets the page, which selects the
 * view. In the mode `lab`, the page shows the host controls.
 */
export function dashboardFile(path: string, acceptEncoding = '', mode: 'cluster' | 'lab' = 'cluster'): FileResponse {
  build ??= typeof BUNDLED_DASHBOARD === 'undefined' ? undefined : JSON.parse(BUNDLED_DASHBOARD);
  if (build === undefined) return notFound('the dashboard is only in the bundle; create it with: npm run build');
  if (!path.startsWith('/ui/')) return respond(302, '', { Location: '/ui/' });
  const name = /^\/ui\/assets\/(.*)/.exec(path)?.[1];
  if (name === undefined) return page(build.page.replace('{mode}', mode));
  if (!Object.hasOwn(build.assets, name)) return notFound('page not found');
  const acceptsGzip = /\bgzip\b/.test(acceptEncoding);
  return respond(200, assetContent(build, name, acceptsGzip), {
    'Content-Type': contentTypes[name.slice(name.lastIndexOf('.') + 1)] ?? 'application/octet-stream',
    'Cache-Control': 'public, max-age=31536000, immutable',
    Vary: 'Accept-Encoding',
    ...(acceptsGzip && { 'Content-Encoding': 'gzip' }),
  });
}

/** Anyone can request an asset, so each form of it is decoded once, and all responses share that buffer. */
function assetContent({ assets }: DashboardBuild, name: string, isCompressed: boolean): Buffer {
  const key = `${name} ${isCompressed}`;
  let content = contents.get(key);
  if (content === undefined) {
    const compressed = Buffer.from(assets[name] ?? '', 'base64');
    content = isCompressed ? compressed : gunzipSync(compressed);
    contents.set(key, content);
  }
  return content;
}

function page(html: string): FileResponse {
  // The terminal creates style elements, which need this nonce.
  const nonce = randomBytes(16).toString('base64');
  const policy = [
    ...['default-src', 'base-uri', 'form-action', 'frame-ancestors'].map((directive) => `${directive} 'none'`),
    ...['script-src', 'connect-src', 'img-src', 'font-src'].map((directive) => `${directive} 'self'`),
    `style-src 'self' 'nonce-${nonce}'`,
  ];
  return respond(200, html.replace('{nonce}', nonce), {
    'Content-Type': 'text/html; charset=utf-8',
    'Content-Security-Policy': policy.join('; '),
    'Cross-Origin-Opener-Policy': 'same-origin',
    'Referrer-Policy': 'same-origin',
    'Cache-Control': 'no-store',
  });
}

function notFound(message: string): FileResponse {
  return respond(404, `${JSON.stringify({ message })}\n`, { 'Content-Type': 'application/json' });
}

function respond(status: number, content: string | Buffer, headers: Record<string, string>): FileResponse {
  const body = typeof content === 'string' ? Buffer.from(content) : content;
  return { kind: 'bytes', status, body, headers: { ...headers, 'X-Content-Type-Options': 'nosniff' } };
}
