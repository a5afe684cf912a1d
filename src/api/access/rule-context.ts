import type { ResponseOf, V1Endpoint } from '../../contract/index.ts';
import type { NodeId, Permissions } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import type { Exchange } from '../http/exchange.ts';
import type { ContainerLocator } from '../lookup/locator.ts';
import type { Filter } from './filters.ts';

export interface RuleContext {
  readonly exchange: Exchange;
  readonly permissions: Permissions;
  readonly view: () => View;
  /** The part of `view` that the user may see. Names and ID prefixes are resolved in it. */
  readonly visible: () => View;
  /** The manager that serves the request. */
  readonly nodeId: NodeId | undefined;
  readonly locator: ContainerLocator;
}

/** Throws to deny a request. Otherwise it returns the filter for the response, if there is anything to hide. */
export type Rule<Result = Filter> = (context: RuleContext) => Result | undefined | Promise<Result | undefined>;

/** A rule that hides nothing, and therefore fits any response. */
export type Guard = Rule<never>;

/** A rule whose filter takes and returns the response that the contract defines, or one item if that is a list. */
export type V1Rule<E extends V1Endpoint> = Rule<(document: ItemOf<ResponseOf<E>>) => ItemOf<ResponseOf<E>> | undefined>;
type ItemOf<Response> = Response extends ReadonlyArray<infer Item> ? Item : Response;
