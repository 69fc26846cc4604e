<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="alice &amp; &quot;bob&quot;/&lt;b&gt;" tests="4" failures="3" errors="0" skipped="0">
<testsuite name="lab 2" tests="3" failures="2" errors="0" skipped="0">
<testcase classname="lab2.2a" name="initial_election_2a"/>
<testcase classname="lab2.2a" name="re_election_2a">
<failure message="27 of 30 seeds passed; 2.50 of 5 points">a new leader comes when the old one is cut off
27 of 30 seeds passed

seed 3: failed: election safety
  &lt;/script&gt;&lt;/pre&gt;&lt;b onclick=&quot;x()&quot;&gt;&amp;amp; ]]&gt; &#39;bold&#39;[31m 
  ü → 🦀 in the facts
  replay: cargo run -- replay re_election_2a --seed 3
  output:
    &lt;/script&gt;&lt;/pre&gt;&lt;b onclick=&quot;x()&quot;&gt;&amp;amp; ]]&gt; &#39;bold&#39;[31m 
    ü → 🦀
    second line

seed 7: panicked

hidden seed #2: not deterministic: two runs on the same seed differ
</failure>
</testcase>
<testcase classname="lab2.2b" name="basic_agree_2b">
<failure message="4 of 30 seeds passed, 14 skipped; 0.00 of 3 points">three commands are committed in order
4 of 30 seeds passed, 14 skipped

seed 0: failed: election safety
  n1 and n2 both lead term 0 (event 81, at 0.304000 s)
  replay: cargo run -- replay basic_agree_2b --seed 0

seed 1: failed: election safety
  n1 and n2 both lead term 1 (event 81, at 0.304000 s)
  replay: cargo run -- replay basic_agree_2b --seed 1

seed 2: failed: election safety
  n1 and n2 both lead term 2 (event 81, at 0.304000 s)
  replay: cargo run -- replay basic_agree_2b --seed 2

seed 3: failed: election safety
  n1 and n2 both lead term 3 (event 81, at 0.304000 s)
  replay: cargo run -- replay basic_agree_2b --seed 3

seed 4: failed: election safety
  n1 and n2 both lead term 4 (event 81, at 0.304000 s)
  replay: cargo run -- replay basic_agree_2b --seed 4

… and 7 more
</failure>
</testcase>
<system-out>Lab 2 violates safety (election safety: re_election_2a, seed 3), so it gets at most 70% of its points, which is 9.1. It isn&#39;t above this cap.</system-out>
</testsuite>
<testsuite name="lab 4B" tests="1" failures="1" errors="0" skipped="0">
<testcase classname="lab4b.4x" name="snapshot_4x">
<failure message="29 of 30 seeds passed; 0.93 of 1 point">&lt;i&gt;a part&lt;/i&gt; that nobody knows
29 of 30 seeds passed

hidden seed #20: blocked without doing anything: a deadlock?

Only hidden seeds fail. To find such a failure, try more seeds: cargo run -- run snapshot_4x --graded --seeds 200
</failure>
</testcase>
</testsuite>
</testsuites>
