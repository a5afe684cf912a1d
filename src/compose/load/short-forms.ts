// Each function converts the short form of one key to its long form, and returns a long form unchanged.

import { compareText } from '../../base/index.ts';
import { COMMAND, cleanPath, parseAddress } from '../../model/index.ts';
import { fail, type Location, quote, suggestion } from '../diagnostics.ts';
import { cut } from '../records.ts';
import { failType } from './fields.ts';
import {
  childOf,
  type LongForm,
  listTree,
  longFormTree,
  mappingTree,
  type Scope,
  scalarTree,
  type Tree,
  textOf,
  withEntry,
} from './tree.ts';

const MAX_PORT = 65_535;
const propagations = ['private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave'];
const consistencies = ['cached', 'delegated', 'consistent'];
const commandEscapes: Readonly<Record<string, string>> = { n: '\n', t: '\t' };
const COMMENT_WARNING = `The command gets "#" and the rest as arguments, as in Docker Compose. "${COMMAND.dockerStackDeploy}" drops them as a comment. Remove the comment, or quote the argument.`;

function requireText(tree: Tree): string {
  return textOf(tree) ?? failType(tree, 'a string');
}

/** Returns a converter for a mapping that can be written as the value of one of its keys. */
export function asKey(key: string): (tree: Tree) => Tree {
  return (tree) => (tree.kind === 'scalar' ? mappingTree(tree.at, [[key, tree]]) : tree);
}

/** Returns a converter for a mapping that can be written as a list of its keys. */
export function asKeys(settings?: LongForm): (tree: Tree) => Tree {
  const entry = (item: Tree) =>
    [requireText(item), settings ? longFormTree(item.at, settings) : scalarTree(item.at, null)] as const;
  return (tree) => {
    if (tree.kind === 'scalar') failType(tree, 'a list or a mapping');
    return tree.kind === 'list' ? mappingTree(tree.at, tree.items.map(entry)) : tree;
  };
}

/** Converts the items of the form `[[HOST_IP:]PUBLISHED:]TARGET[/PROTOCOL]`. A range becomes one item for each port. */
export function expandPorts(tree: Tree, scope: Scope): Tree {
  if (tree.kind !== 'list') return tree;
  return listTree(
    tree.at,
    tree.items.flatMap((item) => (item.kind === 'scalar' ? expandPort(requireText(item), item.at, scope) : item)),
  );
}

function expandPort(text: string, at: Location, scope: Scope): Tree[] {
  const invalid = (): never =>
    fail(at, `invalid port ${quote(text)}; write [[HOST_IP:]PUBLISHED:]TARGET[/PROTOCOL] with ports up to ${MAX_PORT}`);
  const parts = text.split(':');
  const [targetText, protocolText] = cut(parts.pop() ?? '', '/');
  const publishedText = parts.pop() ?? '';
  const hostIp = parts.join(':').replace(/^\[(.*)\]$/, '$1');
  const protocol = (protocolText || 'tcp').toLowerCase();
  const target = parsePortRange(targetText) ?? invalid();
  const published = publishedText === '' ? undefined : (parsePortRange(publishedText) ?? invalid());
  if (!['tcp', 'udp', 'sctp'].includes(protocol) || (hostIp !== '' && parseAddress(hostIp) === undefined)) invalid();
  if (published !== undefined && target.count > 1 && published.count !== target.count)
    fail(at, `the two port ranges in ${quote(text)} must have the same length`);
  scope.budget.spend('values', target.count * 5, at);

  const publishedAt = (offset: number) => {
    if (published === undefined) return undefined;
    const isChoice = published.count > target.count;
    return isChoice ? `${published.first}-${published.first + published.count - 1}` : `${published.first + offset}`;
  };
  const ports = Array.from({ length: target.count }, (_, offset) => ({
    mode: 'ingress',
    host_ip: hostIp || undefined,
    target: target.first + offset,
    published: publishedAt(offset),
    protocol,
  }));
  // Compose sorts the ports of a range as text.
  return ports.sort((a, b) => compareText(`${a.target}`, `${b.target}`)).map((port) => longFormTree(at, port));
}

/** Parses `80` or `8000-8010`. */
export function parsePortRange(text: string): { readonly first: number; readonly count: number } | undefined {
  const [, first, last = first] = /^(\d{1,5})(?:-(\d{1,5}))?$/.exec(text) ?? [];
  if (first === undefined || Number(last) < Number(first) || Number(last) > MAX_PORT) return undefined;
  return { first: Number(first), count: Number(last) - Number(first) + 1 };
}

/** Converts `[SOURCE:]TARGET[:OPTIONS]`. */
export function expandMount(tree: Tree, scope: Scope): Tree {
  if (tree.kind !== 'scalar') return tree;
  const text = requireText(tree);
  const parts = splitMount(text);
  if (parts.length > 3 || parts.includes(''))
    fail(
      tree.at,
      `invalid mount ${quote(text)}; write [SOURCE:]TARGET[:OPTIONS], and check that its variables are set`,
    );
  const [source, target = '', optionText] = parts.length === 1 ? [undefined, ...parts] : parts;
  const options = optionText?.split(',') ?? [];
  scope.budget.spend('values', options.length, tree.at);
  const known = ['ro', 'rw', 'nocopy', 'z', 'Z', ...propagations];
  const unknown = options.find((option) => !known.includes(option));
  if (unknown !== undefined) {
    // A spelling suggestion costs about as much as this many values.
    scope.budget.spend('values', 50, tree.at);
    const isHarmless = consistencies.includes(unknown);
    const hint = isHarmless ? ' on Linux.' : suggestion(unknown, known, '.');
    scope.note(isHarmless ? 'info' : 'warning', tree.at, `The mount option ${quote(unknown)} has no effect${hint}`);
  }
  const lastOf = (...names: string[]) => options.findLast((option) => names.includes(option));
  const isBind = /^([./~]|\\\\|[a-zA-Z]:)/.test(source ?? '');
  const bind = { propagation: lastOf(...propagations), selinux: lastOf('z', 'Z') };
  const nocopy = options.includes('nocopy') || undefined;
  return longFormTree(tree.at, {
    type: isBind ? 'bind' : 'volume',
    source,
    target,
    read_only: lastOf('ro', 'rw') === undefined ? undefined : lastOf('ro', 'rw') === 'ro',
    bind: isBind || bind.propagation || bind.selinux ? bind : undefined,
    // Compose does not parse a text of up to two characters, and so it adds no options to it.
    volume: (!isBind && text.length > 2) || nocopy ? { nocopy } : undefined,
  });
}

/** Splits a mount at its colons, except for the colon after a single letter, which Compose takes for a Windows drive. */
function splitMount(text: string): string[] {
  const parts: string[] = [];
  for (const part of text.split(':', 8)) {
    const followsDrive = /^[a-zA-Z]$/.test(parts.at(-1) ?? '');
    parts.push(followsDrive ? `${parts.pop()}:${part}` : part);
  }
  return parts;
}

/** Normalizes the target of a mount, which may be relative. */
export function cleanTarget(tree: Tree): Tree {
  const text = textOf(tree);
  if (text === undefined || text === '') return tree;
  if (text.startsWith('/')) return scalarTree(tree.at, cleanPath(text));
  return text.startsWith('..') ? tree : scalarTree(tree.at, cleanPath(text).slice(1) || '.');
}

/** Converts `SOURCE[:TARGET[:PERMISSIONS]]`. */
export function expandDevice(tree: Tree): Tree {
  if (tree.kind !== 'scalar') return tree;
  const [source, target, permissions = 'rwm', extra] = requireText(tree).split(':', 4);
  if (extra !== undefined) failType(tree, 'SOURCE[:TARGET[:PERMISSIONS]]');
  return longFormTree(tree.at, { source, target: target || source, permissions });
}

/** Converts `HOST:IP`, lists of addresses and the mapping form to items of the form `HOST=IP`. */
export function expandHosts(tree: Tree, scope: Scope): Tree {
  const entry = (at: Location, host: string, address: string) => {
    if (host === '' || /[:=]/.test(host)) fail(at, `invalid host name ${quote(host)}`);
    scope.budget.spend('values', 1, at);
    scope.budget.spend('bytes', host.length, at);
    return scalarTree(at, `${host}=${address.replace(/^\[(.+)\]$/, '$1')}`);
  };
  if (tree.kind === 'scalar') return tree;
  if (tree.kind === 'mapping') {
    const hosts = [...tree.entries].filter(([, value]) => value.tag !== 'reset');
    // `docker stack deploy` sorts this form, and keeps the order of a list.
    hosts.sort(([a], [b]) => compareText(`${a}:`, `${b}:`));
    const items = hosts.flatMap(([host, value]) =>
      (value.kind === 'list' ? value.items : [value]).map((address) => entry(address.at, host, requireText(address))),
    );
    return listTree(tree.at, items);
  }
  const items = tree.items.flatMap((item) => {
    const text = requireText(item);
    const [host, addresses] = cut(text, text.includes('=') ? '=' : ':');
    if (addresses === undefined) failType(item, 'HOST=IP');
    return addresses.split(',').map((address) => entry(item.at, host, address));
  });
  return listTree(tree.at, items);
}

/** Converts the old form `external: {name: NAME}`. */
export function expandExternal(tree: Tree): Tree {
  const external = childOf(tree, 'external');
  if (external?.kind !== 'mapping') return tree;
  for (const [key, { at }] of external.entries)
    if (key !== 'name' && !key.startsWith('x-')) fail(at, 'unknown key; write "external: true"');
  const name = childOf(external, 'name');
  const ownName = childOf(tree, 'name');
  if (name !== undefined && ownName !== undefined && textOf(name) !== textOf(ownName))
    fail(name.at, 'this conflicts with the key "name"; write "external: true"');
  return withEntry(withEntry(tree, 'external', scalarTree(external.at, true)), 'name', ownName ?? name);
}

/** Splits a command into words, with the quoting rules that Compose takes from the library go-shellwords. */
export function expandCommand(tree: Tree, scope: Scope): Tree {
  if (tree.kind !== 'scalar') return tree;
  if (typeof tree.value !== 'string') failType(tree, 'a string or a list');
  const text = tree.value;
  const words: Tree[] = [];
  let word: string | undefined;
  /** The character that ends the current quotation or command substitution. */
  let closing: string | undefined;
  const endWord = () => {
    if (word === undefined) return;
    scope.budget.spend('values', 1, tree.at);
    words.push(scalarTree(tree.at, word));
    word = undefined;
  };
  const append = (characters: string) => {
    word = (word ?? '') + characters;
  };
  const invalid = (reason: string): never =>
    fail(tree.at, `${reason}; write the command as a list, or quote it for a shell: sh -c '...'`);
  const readQuoted = (character: string) => {
    const isClosingQuote = character === closing && `"'`.includes(character);
    // A command substitution keeps its delimiters. Empty quotes still start a word.
    append(isClosingQuote ? '' : character);
    if (character === closing) closing = undefined;
  };
  const readUnquoted = (character: string, previous: string | undefined) => {
    if (' \t\r\n'.includes(character)) endWord();
    else if (`"'`.includes(character)) closing = character;
    else if (character === '`' || (character === '(' && previous === '$')) {
      append(character);
      closing = character === '(' ? ')' : '`';
    } else if ('()'.includes(character)) invalid('the command has a parenthesis outside of quotes');
    else {
      if (character === '#' && word === undefined) scope.note('warning', tree.at, COMMENT_WARNING);
      append(character);
    }
  };
  // Each character can become a string of its own, which costs far more than a byte.
  scope.budget.spend('bytes', text.length * 8, tree.at);
  for (let index = 0; index < text.length; index++) {
    const character = text.charAt(index);
    if (character === '\\' && closing !== "'") {
      const escaped = text[++index] ?? invalid('the command ends with a backslash');
      append(commandEscapes[escaped] ?? escaped);
    } else if (closing !== undefined) readQuoted(character);
    else if (';&|<>'.includes(character)) {
      // The number in `2>` belongs to the redirection.
      if (character === '>' && /^\d/.test(word ?? '')) word = undefined;
      const message = `No shell runs this command, so it ends before "${character}", as in Docker Compose. To run all of it, write: sh -c '...'`;
      scope.note('warning', tree.at, message);
      break;
    } else readUnquoted(character, text[index - 1]);
  }
  if (closing !== undefined) invalid(`the closing ${closing} is missing`);
  endWord();
  return listTree(tree.at, words);
}
