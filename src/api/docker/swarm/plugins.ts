import { baseError } from '../../../base/index.ts';
import { COMMAND } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import { json } from '../../http/response.ts';
import { failWith, type Route, route } from '../../http/route.ts';

const unsupported = failWith(() =>
  baseError('not-implemented', { what: `managing plugins (${COMMAND.dockerPlugin})` }),
);

/** Plugins cannot be installed. Lookups return 404 instead of 501, because `docker inspect` also tries plugins. */
export const pluginRoutes: readonly Route[] = [
  route('GET /plugins', 'plugin', 'list', () => json([])),
  route('GET /plugins/{name:.*}/json', 'plugin', 'read', (exchange) => {
    throw apiError('plugin-unknown', { name: exchange.param('name') });
  }),
  route('GET /plugins/{path:.*}', 'plugin', 'read', unsupported),
  route('POST /plugins/{path:.*}', 'plugin', 'update', unsupported),
  route('DELETE /plugins/{path:.*}', 'plugin', 'delete', unsupported),
];
