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
export type Rule = (context: RuleContext) => Filter | undefined | Promise<Filter | undefined>;
