import { apiError } from '../errors.ts';
import { json } from '../http/response.ts';
import type { Route } from '../http/router.ts';

/**
 * No plugin can be installed yet, so that there is none: `docker inspect` asks for one by name after everything else, and must hear
 * that it is not there.
 */
export const pluginRoutes: readonly Route[] = [
  { method: 'GET', path: '/plugins', handle: () => json([]) },
  {
    method: 'GET',
    path: '/plugins/{name:.*}/json',
    handle: (exchange) => {
      throw apiError('plugin-unknown', { name: exchange.param('name') });
    },
  },
];
