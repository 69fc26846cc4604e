<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="frank" tests="5" failures="4" errors="0" skipped="0">
<testsuite name="lab 2" tests="5" failures="4" errors="0" skipped="0">
<testcase classname="lab2.2a" name="initial_election_2a"/>
<testcase classname="lab2.2b" name="rejoin_2b">
<failure message="9 of 30 seeds passed, 18 skipped; 0.00 of 2 points">a leader comes back
9 of 30 seeds passed, 18 skipped

seed 9: not written yet
  not written yet: lab 2C: a restart (event 7, at 0.100000 s)
  replay: cargo run -- replay rejoin_2b --seed 9

hidden seed #1: not written yet

hidden seed #2: not written yet
</failure>
</testcase>
<testcase classname="lab2.2b" name="backup_2b">
<failure message="0 of 30 seeds passed, 18 skipped; 0.00 of 2 points">a leader backs up &lt;quickly&gt;
0 of 30 seeds passed, 18 skipped

not written yet
</failure>
</testcase>
<testcase classname="lab2.2c" name="persist1_2c">
<failure message="0 of 30 seeds passed, 18 skipped; 0.00 of 2 points">servers restart
0 of 30 seeds passed, 18 skipped

not written yet
</failure>
</testcase>
<testcase classname="lab2.2c" name="persist2_2c">
<failure message="0 of 30 seeds passed, 18 skipped; 0.00 of 2 points">more servers restart
0 of 30 seeds passed, 18 skipped

not written yet
</failure>
</testcase>
</testsuite>
</testsuites>
