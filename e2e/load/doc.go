// Package load holds tests of a real "stardust serve" under many clients at once: its memory, and what clients that are
// slow or vanish do to others. The long ones ask for STARDUST_RELEASE=1; the variable STARDUST_LOAD is how long each
// phase takes, such as 60s. The case "serve" of bench measures the rates.
package load
