/**
 * The request pipeline. Every request on every listener is resolved to a route and then runs through the middleware
 * chain. This includes upgrades, unknown paths and invalid URLs. `dispatch`, at the end of the chain, is the only
 * caller of route handlers.
 */

import type { IncomingMessage } from 'node:http';
import { baseError, type ErrorKind, messageOf, RucheError, sanitizeText } from '../../base/index.ts';
import { V1_PREFIX } from '../../contract/index.ts';
import { apiError } from '../errors.ts';
import type { ApiLog } from '../log.ts';
import { denialOf } from './errors.ts';
import type { Exchange, ResolvedRequest } from './exchange.ts';
import { cleanTarget, MAX_API_MINOR, parseApiMinor, parseTarget, type Target } from './path.ts';
import { type ApiResponse, empty, json } from './response.ts';
import { failWith, type Handler, type Route } from './route.ts';
import type { RouteMatch, Router } from './router.ts';

/** The deadline for a request to a bounded route. Swarm uses the same value for manager actions. */
export const ACTION_TIMEOUT_MS = 20_000;

/** The size limit for the body of an upgrade request, which contains only the options of `exec` or `attach`. */
const MAX_UPGRADE_BODY_BYTES = 64 * 1024;

/**
 * One step of the pipeline. To deny a request, throw an error or return a response without calling `next`.
 *
 * `next` runs the remaining middleware and the handler. It never rejects, because errors are converted to responses at
 * every step. Nothing is written to the client until the whole chain has returned.
 *
 * @example
 * const audit: Middleware = async ({ caller, route }, next) => {
 *   const response = await next();
 *   record(caller, route.resource, route.verb, response.status);
 *   return response;
 * };
 */
export type Middleware = (exchange: Exchange, next: () => Promise<ApiResponse>) => ApiResponse | Promise<ApiResponse>;

/**
 * Starts timing a request, identified by its method and route path. Call the returned function with the status once the
 * response is sent. Long-running streams and engine endpoints are not timed.
 */
export type TimeRequest = (method: string, path: string) => ((status: number) => void) | undefined;

export interface Pipeline {
  readonly router: Router;
  /** The first middleware is the outermost one. */
  readonly middleware: readonly Middleware[];
  /** Adds details to an error, or removes those that the client may not see. It must not reject. */
  readonly explainError?: (error: unknown, exchange: Exchange) => Promise<unknown>;
  readonly log: ApiLog;
  /** Aborted when the API stops. */
  readonly stopping: AbortSignal;
}

type RoutedRequest = ResolvedRequest & { readonly route: Route };

/**
 * Finds the route of a request. It never throws: a request that cannot be served gets a route whose handler returns the
 * error or redirect, so that the middleware sees that request too.
 */
export function resolveRequest(router: Router, { method = 'GET', url = '/' }: IncomingMessage): RoutedRequest {
  let target: Target = { path: url, rawPath: url, query: '' };
  let match: RouteMatch | undefined;
  const unmatched = (handle: Handler): RoutedRequest => {
    const route: Route = { method, path: '*', resource: 'unknown', verb: 'unknown', deadline: 'unbounded', handle };
    return { target, route, params: {}, apiMinor: MAX_API_MINOR };
  };
  const location = cleanTarget(url);
  if (location !== undefined) return unmatched(() => ({ kind: 'empty', status: 301, headers: { Location: location } }));
  try {
    target = parseTarget(url);
    match = router.find(method, target.path);
    if (match !== undefined) return { target, ...match, apiMinor: parseApiMinor(target.version) };
    return unmatched(method === 'OPTIONS' ? () => empty() : failWith(() => apiError('page-not-found')));
  } catch (error) {
    const handle = failWith(() => error);
    if (match === undefined) return unmatched(handle);
    // The API version is not supported. The request keeps its resource and verb, but the real handlers are not called.
    const route = { ...match.route, handle, ...(match.route.upgrade && { upgrade: handle }) };
    return { target, route, params: match.params, apiMinor: MAX_API_MINOR };
  }
}

/** Runs the middleware chain and, if every middleware calls `next`, the route's handler. It never rejects. */
export function runPipeline(pipeline: Pipeline, route: Route, exchange: Exchange): Promise<ApiResponse> {
  const run = async (index: number): Promise<ApiResponse> => {
    const middleware = pipeline.middleware[index];
    try {
      if (middleware === undefined) return await dispatch(route, exchange, pipeline.stopping);
      return await middleware(exchange, () => run(index + 1));
    } catch (error) {
      exchange.denial ??= denialOf(error);
      const explained = (await pipeline.explainError?.(error, exchange)) ?? error;
      return errorResponse(explained, exchange, pipeline.log);
    }
  };
  return run(0);
}

async function dispatch(route: Route, exchange: Exchange, stopping: AbortSignal): Promise<ApiResponse> {
  if (route.deadline === 'unbounded') cancelWhenStopping(exchange, stopping);
  if (exchange.isUpgrade && route.upgrade !== undefined) {
    return route.upgrade(exchange, await exchange.readBody(MAX_UPGRADE_BODY_BYTES));
  }
  const result = route.handle(exchange);
  const hasDeadline = route.deadline !== 'unbounded' && result instanceof Promise;
  const response = await (hasDeadline ? withDeadline(result, exchange) : result);
  if (response.kind !== 'stream') exchange.handled();
  return response;
}

function withDeadline(response: Promise<ApiResponse>, exchange: Exchange): Promise<ApiResponse> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      const what = `${exchange.route.method} ${exchange.route.path}`;
      const error = baseError('deadline-exceeded', { what, timeoutMs: ACTION_TIMEOUT_MS });
      reject(error);
      exchange.cancel(error.message);
    }, ACTION_TIMEOUT_MS);
    response.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

/** Cancels a request when the API stops, unless it has ended by then. */
export function cancelWhenStopping(exchange: Exchange, stopping: AbortSignal): void {
  const stop = () => exchange.cancel('the daemon is shutting down');
  if (stopping.aborted) stop();
  if (stopping.aborted || exchange.isClosed) return;
  stopping.addEventListener('abort', stop);
  exchange.once('close', () => stopping.removeEventListener('abort', stop));
}

/** The HTTP status of each kind of error. */
export const statusByKind: Readonly<Record<ErrorKind, number>> = {
  invalid: 400,
  unauthorized: 401,
  forbidden: 403,
  notFound: 404,
  conflict: 409,
  internal: 500,
  notImplemented: 501,
  unavailable: 503,
};

/**
 * Converts an error to Docker's `{"message"}` response, to which Ruche's own API adds the remedies.
 * Logs an unexpected error unless the client has left.
 */
function errorResponse(error: unknown, exchange: Exchange, log: ApiLog): ApiResponse {
  if (error instanceof RucheError) {
    const hasRemedies = error.remedies.length > 0 && exchange.route.path.startsWith(V1_PREFIX);
    return json(
      { message: sanitizeText(error.message), ...(hasRemedies && { Remedies: error.remedies }) },
      error.code === 'login-rate-limited' ? 429 : statusByKind[error.kind],
    );
  }
  const { method, url } = exchange.request;
  if (!exchange.isClosed) log.error({ where: `${method} ${url}`, error }, 'API handler failed');
  return json({ message: sanitizeText(messageOf(error)) }, 500);
}

/** Returns middleware that measures the latency of bounded routes, up to the last byte of the response. */
export function measureLatency(timeRequest: TimeRequest): Middleware {
  return async (exchange, next) => {
    const { method, path, deadline } = exchange.route;
    const record = deadline === 'unbounded' ? undefined : timeRequest(method, path);
    const response = await next();
    if (record !== undefined) exchange.once('finish', () => record(response.status));
    return response;
  };
}
