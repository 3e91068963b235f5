// A user of the console: a browser tab, and the things that a person does in it. It finds elements by role and name, as a
// screen reader does. It also records everything that must never happen.

import assert from 'node:assert/strict';
import {existsSync} from 'node:fs';
import {delimiter, join} from 'node:path';
import {chromium} from 'playwright-core';
import {DEADLINE, until} from './wait.js';

/** Text that would run or load something if the console took it for markup. */
export const HOSTILE = '<img src=x onerror=alert(1)>"\'&amp;';

export const SIZES = {wide: {width: 1360, height: 860}, narrow: {width: 360, height: 740}};

export function launchBrowser() {
  const candidates = process.env.PATH.split(delimiter).flatMap(directory => ['chromium', 'chromium-browser'].map(name => join(directory, name)));
  const executablePath = process.env.CHROMIUM ?? candidates.find(existsSync);
  if (!executablePath) throw new Error('chromium is not on the PATH. Install it, or name a browser in CHROMIUM.');
  return chromium.launch({
    executablePath,
    chromiumSandbox: process.getuid?.() !== 0, // Chromium refuses to start as root with it
    args: ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync'],
  });
}

export class User {
  faults = []; // script errors, violations of the policy, and requests to other origins
  requests = []; // to the API

  /** shots is the directory for screenshots, if they are wanted. */
  static async arrive(browser, origin, shots, timezoneId) {
    const context = await browser.newContext({viewport: SIZES.wide, colorScheme: 'light', timezoneId});
    context.setDefaultTimeout(DEADLINE);
    const user = Object.assign(new User(), {page: await context.newPage(), origin, shots});
    user.#watch();
    await user.page.goto(origin);
    return user;
  }

  /** Lets a second user act, in a browser with cookies of its own. It may have another address or time zone. */
  async another({origin = this.origin, zone}, act) {
    const other = await User.arrive(this.page.context().browser(), origin, this.shots, zone);
    try {
      await act(other);
    } catch (error) {
      throw new Error(`the second user failed, and sees:\n${await other.page.locator('body').innerText()}`, {cause: error});
    } finally {
      this.faults.push(...other.faults);
      await other.page.context().close();
    }
  }

  #watch() {
    this.page.on('pageerror', error => this.faults.push(error.stack));
    this.page.on('dialog', dialog => {
      if (dialog.type() !== 'beforeunload') this.faults.push(`a script opened a dialog: ${dialog.message()}`);
      return dialog.accept();
    });
    this.page.on('console', message => {
      // The browser itself logs each refused or failed call of the API. The steps cause these on purpose.
      const refusal = message.text().startsWith('Failed to load resource') && message.location().url.startsWith(`${this.origin}/api/v1/`);
      if (['error', 'warning'].includes(message.type()) && !refusal) this.faults.push(`${message.text()} (${message.location().url})`);
    });
    this.page.on('request', request => {
      if (new URL(request.url()).origin !== this.origin) this.faults.push(`a request left the origin: ${request.url()}`);
      else if (request.url().includes('/api/v1/')) this.requests.push(request.url());
    });
  }

  get dialog() {
    return this.page.getByRole('dialog');
  }

  region(name) {
    return this.page.getByRole('region', {name, exact: true});
  }

  /** The row of a table that has the text. */
  row(text, within = this.page) {
    return within.getByRole('row').filter({hasText: text});
  }

  button(name, within = this.page) {
    return within.getByRole('button', {name, exact: true});
  }

  field(name, within = this.page) {
    return within.getByLabel(name, {exact: true});
  }

  async see(text, within = this.page) {
    await within.getByText(text).first().waitFor();
  }

  async missing(text, within = this.page) {
    await within.getByText(text).first().waitFor({state: 'detached'});
  }

  /** Opens a page from the menu. */
  async open(name) {
    await this.page.getByRole('navigation', {name: 'Pages', exact: true}).getByRole('link', {name, exact: true}).click();
    await this.arrived(name);
  }

  /** Follows a link to the page of that name. */
  async follow(name) {
    await this.page.getByRole('main').getByRole('link', {name, exact: true}).first().click();
    await this.arrived(name);
  }

  async arrived(title) {
    await this.page.getByRole('heading', {level: 1, name: title, exact: true}).waitFor();
  }

  press(name, within) {
    return this.button(name, within).click();
  }

  /** Confirms the open dialog, and waits for the notice, which it dismisses. */
  async confirm(name, notice) {
    await this.press(name, this.dialog);
    await this.notice(notice);
  }

  async notice(text) {
    await this.see(text, this.page.locator('.notices'));
    await this.page.locator('.notices button').evaluateAll(buttons => buttons.forEach(button => button.click()));
  }

  /** Presses a button that looks disabled, and checks its explanation. */
  async refused(name, why, within) {
    const button = this.button(name, within);
    await until(`${name} to be disabled`, () => button.isDisabled());
    await button.press('Enter');
    await this.see(why, this.dialog);
  }

  async closeDialog() {
    await this.page.keyboard.press('Escape');
    await this.dialog.waitFor({state: 'detached'});
  }

  /** Waits until the page has loaded a route of the API twice more. By then it has drawn the first answer. */
  async refreshed(route) {
    for (let i = 0; i < 2; i++) await this.page.waitForResponse(response => new URL(response.url()).pathname.endsWith(route));
  }

  /** Checks what the tab shows now, wide and narrow. With a directory for them, it takes screenshots, light and dark. */
  async look(name) {
    await this.missing('Loading…');
    for (const size of ['narrow', 'wide']) {
      await this.page.setViewportSize(SIZES[size]);
      assert.deepEqual(await this.page.evaluate(flaws), [], `${name}, ${size}`);
      for (const colorScheme of this.shots ? ['dark', 'light'] : []) {
        await this.page.emulateMedia({colorScheme});
        await this.page.screenshot({path: join(this.shots, `${name}-${size}-${colorScheme}.png`), fullPage: await this.dialog.count() === 0});
      }
    }
  }
}

// Runs in the browser.
function flaws() {
  const found = [];
  const say = (flaw, element) => found.push(`${flaw}: ${element.outerHTML.slice(0, 160)}`);
  const all = selector => [...document.querySelectorAll(selector)].filter(element => element.checkVisibility());
  for (const element of [document.documentElement, ...all('dialog, .card, .tile')]) {
    if (element.scrollWidth > element.clientWidth + 1) say('its content is too wide', element);
  }
  for (const element of all('a, button, input, select, textarea, [tabindex="0"]')) {
    const text = element.matches('a, button') && element.textContent.trim();
    if (!text && !element.ariaLabel && !element.labels?.length) say('it has no name', element);
  }
  for (const element of all('img:not([src="logo.svg"]), body script, [onerror]')) say('text became markup', element);
  if (all('h1').length !== 1) found.push('the page must have one main heading');
  const leak = /\bundefined\b|\bNaN\b|\[object |Invalid Date/.exec(document.body.innerText);
  if (leak) found.push(`the page shows "${leak[0]}"`);
  return found;
}
