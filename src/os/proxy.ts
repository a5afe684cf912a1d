// The HTTP proxy through which this process reaches the internet.
import { setGlobalProxyFromEnv } from 'node:http';

const PROXY_VARIABLES = ['HTTPS_PROXY', 'HTTP_PROXY', 'NO_PROXY', 'https_proxy', 'http_proxy', 'no_proxy'];

/** Returns the variables that pass the proxy on to another program. */
export function proxyVariables(): Record<string, string | undefined> {
  return Object.fromEntries(PROXY_VARIABLES.map((name) => [name, process.env[name]]));
}

/** Like `fetch`, but honors `HTTPS_PROXY` and `NO_PROXY`. Only this request does, because those to tasks and nodes must not. */
export function fetchThroughProxy(url: string | URL, options: RequestInit): Promise<Response> {
  const { HTTPS_PROXY, https_proxy, NO_PROXY, no_proxy } = process.env;
  const restore = setGlobalProxyFromEnv({ HTTPS_PROXY, https_proxy, NO_PROXY, no_proxy });
  try {
    return fetch(url, options);
  } finally {
    restore();
  }
}
