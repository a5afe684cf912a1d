import {
  describeMissingAuth,
  findAuthRoute,
  type HttpRoute,
  httpRoutes,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  servedRoutes,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';

/**
 * Checks that a revision has the authentication services that its routes name. Those routes would admit nobody.
 *
 * @throws {RucheError} `forward-auth-unknown`
 */
export function checkAuthServices(stack: string, specs: readonly ServiceSpec[]): void {
  const routes = new Map(specs.map(({ Name, Labels }) => [Name, httpRoutes(Labels).map((route) => ({ route }))]));
  for (const { Name = '', Labels } of specs)
    for (const { ForwardAuth } of httpRoutes(Labels))
      if (ForwardAuth !== undefined && findAuthRoute(ForwardAuth, stack, (name) => routes.get(name)) === undefined)
        throw controlError('forward-auth-unknown', { service: Name, problem: describeMissingAuth(ForwardAuth) });
}

/** Returns the service that the proxies ask about the requests for `service`, if they can find it. */
export function findAuthService(
  view: View,
  service: Service,
  forwardAuth: NonNullable<HttpRoute['ForwardAuth']>,
): { readonly service: Service; readonly route: HttpRoute } | undefined {
  const stackOf = ({ Spec }: Service) => Spec.Labels?.[STACK_LABEL] ?? '';
  const stack = stackOf(service);
  return findAuthRoute(forwardAuth, stack, (name) => {
    const auth = view.byName('service', name).find((other) => other.Spec.Name === name && stackOf(other) === stack);
    return auth && servedRoutes(auth).map((route) => ({ service: auth, route }));
  });
}
