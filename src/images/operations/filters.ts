import { compareText, type Instant } from '../../base/index.ts';
import {
  hasLabel,
  PatternMatcher,
  type PatternTest,
  parseFlagValues,
  parseUntilSeconds,
} from '../../model/filters/index.ts';
import type { Digest } from '../digest.ts';
import { imageError } from '../errors.ts';
import { familiarName, familiarRepository, type Reference } from '../reference.ts';
import type { ContentStore } from '../store/content.ts';
import { imageNames, requireImage } from './find.ts';
import { createdSeconds, digestName, type ImageSummary, toImageSummary } from './present.ts';

/** Engine API filters: a list of values for each filter name. */
export type Filters = ReadonlyMap<string, readonly string[]>;

const LIST_FILTERS: readonly string[] = ['before', 'dangling', 'label', 'reference', 'since', 'until'];
const PRUNE_FILTERS: readonly string[] = ['dangling', 'label', 'label!', 'until'];

/** Returns the images that match the filters, newest first. */
export function listImages(content: ContentStore, filters: Filters, now: Instant): ImageSummary[] {
  validateFilterNames(filters, LIST_FILTERS);
  const matchesFilters = imageFilter(content, filters, now);
  const dangling = parseBooleanFilter(filters, 'dangling');
  const matcher = new PatternMatcher();
  const patterns = (filters.get('reference') ?? []).map((pattern) => globPattern(pattern, matcher));
  const found: ImageSummary[] = [];
  for (const [id, image] of content.state.images) {
    if (image.isRemoved === true || !matchesFilters(id)) continue;
    const names = imageNames(content.state, id);
    // As in Docker, an image with a digest but no tag matches both `dangling=true` and `dangling=false`.
    if (dangling === true && names.tags.length > 0) continue;
    if (dangling === false && names.tags.length + names.digests.length === 0) continue;
    const matchedNames = patterns.length === 0 ? names : matchNames(names, patterns);
    if (patterns.length > 0 && matchedNames.tags.length === 0 && matchedNames.digests.length === 0) continue;
    found.push(toImageSummary(content, id, matchedNames));
  }
  return found.sort((a, b) => b.Created - a.Created || compareText(a.Id, b.Id));
}

/** Returns the prune candidates: dangling images by default, or tagged images too with `dangling=false`. */
export function pruneCandidates(content: ContentStore, filters: Filters, now: Instant): Digest[] {
  validateFilterNames(filters, PRUNE_FILTERS);
  const matchesFilters = imageFilter(content, filters, now);
  const isDanglingOnly = parseBooleanFilter(filters, 'dangling') ?? true;
  return [...content.state.images]
    .filter(([id, image]) => {
      const hasTag = imageNames(content.state, id).tags.length > 0;
      return image.isRemoved !== true && matchesFilters(id) && !(isDanglingOnly && hasTag);
    })
    .map(([id]) => id);
}

/** Returns the time before which the build cache must have been last used to be pruned. The cache has no labels. */
export function pruneCutoff(filters: Filters, now: Instant): Instant {
  validateFilterNames(filters, ['label', 'label!', 'until']);
  return filters.has('label') ? 0 : (parseUntilFilter(filters, now) ?? Number.POSITIVE_INFINITY) * 1000;
}

function imageFilter(content: ContentStore, filters: Filters, now: Instant): (id: Digest) => boolean {
  const created = (id: Digest) => createdSeconds(content.config(id).created);
  const referenceTime = (name: string) => {
    const text = filters.get(name)?.[0];
    return text === undefined ? undefined : created(requireImage(content.state, text).id);
  };
  const before = referenceTime('before');
  const since = referenceTime('since');
  const until = parseUntilFilter(filters, now);
  const requiredLabels = filters.get('label') ?? [];
  const excludedLabels = filters.get('label!') ?? [];
  return (id) => {
    const labels = content.config(id).run.Labels ?? {};
    const at = created(id);
    if (before !== undefined && at >= before) return false;
    if (since !== undefined && at <= since) return false;
    if (until !== undefined && at > until) return false;
    return (
      requiredLabels.every((label) => hasLabel(labels, label)) &&
      !excludedLabels.some((label) => hasLabel(labels, label))
    );
  };
}

function matchNames(
  names: ReturnType<typeof imageNames>,
  tests: readonly PatternTest[],
): ReturnType<typeof imageNames> {
  const matches = (name: Reference) => {
    const forms = [name.digest === undefined ? familiarName(name) : digestName(name), familiarRepository(name)];
    return tests.some((test) => forms.some((form) => test(form)));
  };
  return { tags: names.tags.filter(matches), digests: names.digests.filter(matches) };
}

/**
 * Compiles a pattern in the syntax of Go's path.Match. `*` and `?` do not match a slash, `[a-z]` is a character class,
 * and a backslash escapes the next character.
 */
function globPattern(pattern: string, matcher: PatternMatcher): PatternTest {
  const syntaxError = () =>
    imageError('image-filter-invalid', { text: `syntax error in pattern ${JSON.stringify(pattern)}` });
  let source = '';
  for (let at = 0; at < pattern.length; at++) {
    const character = pattern.charAt(at);
    if (character === '*') source += '[^/]*';
    else if (character === '?') source += '[^/]';
    else if (character === '[') {
      const end = pattern.indexOf(']', at + 2);
      if (end === -1) throw syntaxError();
      source += `[${pattern.slice(at + 1, end).replace(/[\\[]/g, '\\$&')}]`;
      at = end;
    } else if (character === '\\') {
      if (++at === pattern.length) throw syntaxError();
      source += escapeCharacter(pattern.charAt(at));
    } else source += escapeCharacter(character);
  }
  const test = matcher.compile(`^${source}$`);
  if (test === undefined) throw syntaxError();
  return test;
}

function escapeCharacter(character: string): string {
  return /[\\^$.*+?()[\]{}|]/.test(character) ? `\\${character}` : character;
}

function parseBooleanFilter(filters: Filters, name: string): boolean | undefined {
  const flag = parseFlagValues(filters.get(name));
  if (flag !== 'invalid') return flag;
  throw imageError('image-filter-invalid', { text: `invalid filter '${name}=[${filters.get(name)?.join(' ')}]'` });
}

function parseUntilFilter(filters: Filters, now: Instant): number | undefined {
  const text = filters.get('until')?.[0];
  const until = text === undefined ? undefined : parseUntilSeconds(text, now);
  if (text === undefined || until !== undefined) return until;
  throw imageError('image-filter-invalid', { text: `invalid filter 'until=${text}'` });
}

function validateFilterNames(filters: Filters, allowed: readonly string[]): void {
  const unknown = [...filters.keys()].find((name) => !allowed.includes(name));
  if (unknown !== undefined) throw imageError('image-filter-invalid', { text: `invalid filter '${unknown}'` });
}
