// Stops an installation from Git that would end with a broken command. It runs before anything is installed.
//
// npm prepares a Git URL by running `npm install` in a temporary clone. That second npm inherits `--global`, so it links the clone into
// the global directory, and the link breaks when the clone is deleted. With `--install-links`, it copies the package instead.
const { npm_config_global, npm_config_location, npm_config_install_links, _PACOTE_NO_PREPARE_ } = process.env;
const isGlobal = npm_config_global === 'true' || npm_config_location === 'global';
const isFromGit = _PACOTE_NO_PREPARE_ !== undefined;
if (isGlobal && isFromGit && npm_config_install_links !== 'true') {
  console.error('ruche: npm cannot install this from Git without --install-links; add that option and try again');
  process.exit(1);
}
