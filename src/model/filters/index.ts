/** The values and patterns in the `filters` parameter of list requests for containers, images and volumes. */
export { PatternMatcher, type PatternTest } from './patterns.ts';
export { hasLabel, parseFlagValues, parseUntilSeconds } from './values.ts';
