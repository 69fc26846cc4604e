// The colours of terms, here and in the playground: those of Okabe and Ito, which colour-blind readers can tell apart.
/* exported termTextColour */

const TERM_COLOURS = ["#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#f0e442"];
const termColour = (term) => (term ? TERM_COLOURS[(term - 1) % TERM_COLOURS.length] : "#8b93a0");
const termTextColour = (term) => (termColour(term) === TERM_COLOURS[0] ? "#ffffff" : "#111111");
