/** Compares the versions of Ruche, of the kernel and of other programs. See docs/design/dependencies.md#libraries-and-programs. */
import coerce from 'semver/functions/coerce.js';
import lt from 'semver/functions/lt.js';
import valid from 'semver/functions/valid.js';

/**
 * Returns the numbers of a version without its suffix, such as `6.1.0` for `6.1.0-18-amd64`, and `2.36.0` for `2.36`.
 * A text without a number gives `0.0.0`, which meets no minimum.
 *
 * Use it for the version of a distribution's package, whose suffix does not mean a prerelease.
 */
export function releaseOf(version: string): string {
  // Loose parsing accepts leading zeros, as in `20.10.07`.
  return coerce(version, { loose: true })?.version ?? '0.0.0';
}

/**
 * Reports whether version `a` precedes `b`, by the rules of semantic versioning: `0.7.0-dev` precedes `0.7.0`. Only the
 * numbers count of a version that does not follow these rules.
 */
export function isOlderVersion(a: string, b: string): boolean {
  return lt(valid(a) ?? releaseOf(a), valid(b) ?? releaseOf(b));
}
