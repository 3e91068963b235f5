// The text in the realm editor. It lives here, so that it survives a visit to another page and a new login.

const unix = text => text.replace(/\r\n?/g, '\n'); // as a text field has it

export const draft = {
  base: null, // the definition from which the text began: {revision, document}
  text: '',

  get changed() {
    return this.base !== null && this.text !== this.base.document;
  },

  /** Begins with a definition. text is its document, unless it is given. */
  begin({revision, document}, text = document) {
    this.base = {revision, document: unix(document)};
    this.text = unix(text);
  },
};

addEventListener('beforeunload', event => draft.changed && event.preventDefault());
