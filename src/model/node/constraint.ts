import { parseAddress, prefixContains, prefixOf } from '../address/address.ts';
import { modelError } from '../errors.ts';
import type { Node } from './node.ts';

/** A placement constraint: `key == value` or `key != value`. */
export interface Constraint {
  /** The key as written. Label names are case-sensitive, and everything else is not. */
  readonly key: string;
  readonly isEqual: boolean;
  readonly value: string;
}

const KEY_PATTERN = /^[a-z_][a-z0-9_.-]+$/i;
const VALUE_PATTERN = /^[a-z0-9:_\s.*()?+[\]\\^$|/-]+$/i;

/** Parses constraints as SwarmKit's manager/constraint package does, and throws its errors for malformed ones. */
export function parseConstraints(expressions: readonly string[]): readonly Constraint[] {
  return expressions.map(parseConstraint);
}

function parseConstraint(expression: string): Constraint {
  // `==` takes precedence regardless of its position, so `a!=b==c` has the key `a!=b`.
  const operator = ['==', '!='].find((candidate) => expression.includes(candidate));
  if (operator === undefined) throw modelError('constraint-no-operator');
  const operatorIndex = expression.indexOf(operator);
  const key = expression.slice(0, operatorIndex).trim();
  const value = expression.slice(operatorIndex + operator.length).trim();
  if (!KEY_PATTERN.test(key)) throw modelError('constraint-key-invalid', { key });
  if (!VALUE_PATTERN.test(value)) throw modelError('constraint-value-invalid', { value });
  return { key, isEqual: operator === '==', value };
}

/** Whether a node satisfies all constraints. A constraint with an unknown key matches no node. */
export function matchesConstraints(constraints: readonly Constraint[], node: Node): boolean {
  return constraints.every((constraint) => matches(constraint, node));
}

const nodeAttributes: Readonly<Record<string, (node: Node) => string>> = {
  'node.id': (node) => node.ID,
  'node.hostname': (node) => node.Description?.Hostname ?? '',
  'node.role': (node) => node.Internal.Role,
  'node.platform.os': (node) => node.Description?.Platform?.OS ?? '',
  'node.platform.arch': (node) => node.Description?.Platform?.Architecture ?? '',
};

const nodeLabel = 'node.labels.';
const engineLabel = 'engine.labels.';

function matches({ key, isEqual, value }: Constraint, node: Node): boolean {
  const lowered = key.toLowerCase();
  const attribute = Object.hasOwn(nodeAttributes, lowered) ? nodeAttributes[lowered] : undefined;
  if (attribute !== undefined) return equalsIgnoreCase(attribute(node), value) === isEqual;
  if (lowered === 'node.ip') return matchesAddress(node.Status.Addr ?? '', value, isEqual);
  if (lowered.startsWith(nodeLabel) && key.length > nodeLabel.length) {
    return equalsIgnoreCase(labelValue(node.Spec.Labels, key.slice(nodeLabel.length)), value) === isEqual;
  }
  if (lowered.startsWith(engineLabel) && key.length > engineLabel.length) {
    return (
      equalsIgnoreCase(labelValue(node.Description?.Engine?.Labels, key.slice(engineLabel.length)), value) === isEqual
    );
  }
  return false;
}

function labelValue(labels: Readonly<Record<string, string>> | undefined, name: string): string {
  return labels !== undefined && Object.hasOwn(labels, name) ? (labels[name] ?? '') : '';
}

function equalsIgnoreCase(a: string, b: string): boolean {
  return a.toLowerCase() === b.toLowerCase();
}

function matchesAddress(address: string, expected: string, isEqual: boolean): boolean {
  const nodeAddress = parseAddress(address);
  const [base = '', length] = expected.split('/');
  const other = parseAddress(base);
  if (nodeAddress === undefined || other === undefined) return false;
  if (length === undefined)
    return (nodeAddress.family === other.family && nodeAddress.value === other.value) === isEqual;
  const subnet = /^\d{1,3}$/.test(length) ? prefixOf(other, Number(length)) : undefined;
  return subnet !== undefined && prefixContains(subnet, nodeAddress) === isEqual;
}
