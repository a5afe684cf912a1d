import { json } from '../http/response.ts';
import type { Route } from '../http/router.ts';
import type { LocalImages } from './local-images.ts';
import { readObject } from './request-body.ts';

/** A name, a password and tokens, which may be some KiB long. */
const MAX_AUTH_BYTES = 256 * 1024;

/** `docker login` on the daemon's own engine. The daemon keeps nothing: clients send what they have with each request. */
export function authRoutes(images: LocalImages): readonly Route[] {
  return [
    {
      method: 'POST',
      path: '/auth',
      // A registry that is slow, asked by HTTPS and then without, may take longer than a manager's action.
      deadline: 'unbounded',
      handle: async (exchange) =>
        json(await images.login(readObject(await exchange.readBody(MAX_AUTH_BYTES)), exchange.signal)),
    },
  ];
}
